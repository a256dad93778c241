package console

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["stops and application names"] = testStopsAndNames
	cases["stops of a tenant"] = testStopsOfTenant
	cases["stops: dead letters in the overview"] = testDeadLettersInOverview
}

func testStopsAndNames(s suite) {
	const name, resume = "stops:eu", "flotilla topic resume-reader stops:eu stops:eu"
	root, reader := s.root(), []string{"topic", name, "kind", "queue", "reader", name}
	s.ok(traceChannel(s).QueueDeclare(name, true, false, false, false, nil))
	root.does("pause-reader", reader...)
	for _, path := range []string{"/queues?find=", "/queue?name=", "/readers?find=", "/topic?name=", "/routing?find="} {
		root.shows(path+name, ">"+name, ">paused<", resume)
	}
	root.shows("/", resume)
	s.user("stops-viewer", allow(api.OpDescribe, api.ResourceCluster, api.ClusterName)).shows("/", "!"+name)
	cl := s.user("stops-nobody").client()
	if got, err := cl.Admin().DescribeStops(s.Context(), cl.Queue("stops_-3aeu")); err != nil || got[0].State != "" {
		s.Errorf("a user without permissions gets %v, %v", got, err)
	}
	root.does("resume-reader", reader...)
	root.shows("/queue?name="+name, "!>paused<")
}

func testStopsOfTenant(s suite) {
	const resume = "flotilla topic resume-reader stops-own stops-own"
	owner := s.tenant("stops-shop")
	s.ok(owner.client().Admin().CreateTopic(s.Context(), client.TopicSpec{Name: "stops-own", Partitions: 1,
		ReplicationFactor: 1, Settings: map[string]string{"queue": "true", "delivery.paused": "true"}}))
	owner.shows("/queue?name=stops-own", resume)
	owner.shows("/", resume, ">notice<")
	s.tenant("stops-other").shows("/", "!stops-own")
}

func testDeadLettersInOverview(s suite) {
	s.c.CreateTopic("stops-dead", 1, 1, "queue", "true")
	s.c.CreateTopic("stops-jobs", 1, 1, "queue", "true", "queue.dead.letter.topic", "stops-dead")
	s.deadLetter(api.QueueRef{Queue: "stops-jobs"}, 5)
	const what = "Dead-letter queue stops-dead holds 5 messages."
	s.root().shows("/", ">notice<", what)
	s.c.Eventually("the same in the status", func() error {
		list, err := s.admin.Concerns(s.Context())
		if !slices.ContainsFunc(list, func(c client.Concern) bool { return !c.Urgent && c.What == what }) {
			return fmt.Errorf("got %+v, %v", list, err)
		}
		return nil
	})
	list, err := s.user("stops-outsider").client().Admin().Concerns(s.Context())
	if !errors.Is(err, client.CodeClusterNotAuthorized) || len(list) > 0 {
		s.Errorf("a user without permissions gets %+v, %v", list, err)
	}
	monitor := s.user("stops-monitor", allow(api.OpDescribe, api.ResourceCluster, api.ClusterName))
	list, err = monitor.client().Admin().Concerns(s.Context())
	if err != nil || strings.Contains(fmt.Sprint(list), "stops-") {
		s.Errorf("a user who may describe only the cluster gets %+v, %v", list, err)
	}
}

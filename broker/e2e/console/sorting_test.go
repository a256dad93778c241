package console

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["sorted topics"] = testSortedTopics
	cases["sorted queues"] = testSortedQueues
	cases["sorted lists of a tenant"] = testSortedListsOfTenant
}

var rowIDs = regexp.MustCompile(`<tr id="[a-z]-([^"]*)"`)

// lists waits until a list of topics, queues or groups has exactly these rows. The names lack the prefix that finds
// them.
func (u user) lists(path, prefix, order, want string) {
	u.s.Helper()
	u.s.c.Eventually(path+" by "+order, func() error {
		var names []string
		page := u.shows(path+"?find="+prefix+"&order="+order, "!>incomplete<")
		for _, m := range rowIDs.FindAllStringSubmatch(page, -1) {
			names = append(names, strings.TrimPrefix(m[1], prefix))
		}
		if got := strings.Join(names, " "); got != want {
			return fmt.Errorf("the rows are %s, want %s", got, want)
		}
		return nil
	})
}

func testSortedTopics(s suite) {
	s.c.CreateTopic("sorted-a", 1, 1, "retention.ms", "-1")
	s.c.CreateTopic("sorted-b", 3, 1, "retention.ms", "7200000")
	s.c.CreateTopic("sorted-c", 2, 1, "retention.ms", "3600000")
	s.c.Produce("sorted-b", 0, "x", "x")
	s.c.Produce("sorted-b", 2, "x")
	s.c.Produce("sorted-c", 1, strings.Repeat("x", 10_000))
	root := s.root()
	for order, want := range map[string]string{"": "a b c", "-name": "c b a", "-records": "b c a", "records": "a c b",
		"-size": "c b a", "retention": "c b a", "expires": "c b a", "-expires": "b c a", "-partitions": "b c a"} {
		root.lists("/topics", "sorted-", order, want)
	}

	viewer := s.user("sorted-viewer", allow(api.OpDescribe, api.ResourceTopic, "sorted-b"))
	got, err := listing.Extents(s.Context(), viewer.broker(), []string{"sorted-c", "sorted-b"})
	s.must(err)
	if got[0].Records != -1 || got[0].Bytes != -1 || got[1].Records != 3 || got[1].RetentionMs != -1 {
		s.Errorf("a user who may only describe the second topic gets %+v", got)
	}
}

// testSortedQueues gives each figure another order. The queue d is a subscription to a.
func testSortedQueues(s suite) {
	s.c.CreateTopic("letters-of-ranked", 1, 1, "queue", "true")
	for _, name := range []string{"ranked-a", "ranked-b", "ranked-c"} {
		s.c.CreateTopic(name, 2, 1, "queue", "true", "queue.dead.letter.topic", "letters-of-ranked")
	}
	root, a, b := s.root(), api.QueueRef{Queue: "ranked-a"}, api.QueueRef{Queue: "ranked-b"}
	s.must(root.client().Subscription(a.Queue, "ranked-d").CreateAsQueue(s.Context(), client.SubscriptionQueueSpec{}))
	s.deadLetter(api.QueueRef{Queue: "ranked-c"}, 2)
	s.deadLetter(b, 1)
	s.c.Produce(b.Queue, 0, "x", "x")
	s.c.Produce(a.Queue, 0, "x", "x")
	s.c.Produce(a.Queue, 1, "x", "x")
	take := func(ref api.QueueRef) (taken []api.Delivery) {
		s.c.Eventually("a message", func() (err error) {
			taken, err = s.b.ReceiveMessages(s.Context(), api.ReceiveRequest{QueueRef: ref, Max: 1, Lock: time.Hour})
			if len(taken) == 0 {
				return fmt.Errorf("there is none: %v", err)
			}
			return nil
		})
		return taken
	}
	take(a)
	s.ok(s.b.SettleMessages(s.Context(), b,
		[]api.Settlement{{Token: take(b)[0].Token, Verb: api.SettleRelease, Delay: time.Hour}}))
	s.ok(traceChannel(s).Consume("ranked-c", "", false, false, false, false, nil))
	for order, want := range map[string]string{"-name": "d c b a", "-ready": "d a b c", "ready": "c b a d",
		"in-flight": "b c d a", "-delayed": "b a c d", "-dead-letters": "c b a d", "-consumers": "c a b d"} {
		root.lists("/queues", "ranked-", order, want)
	}
	ages, err := readers.FiguresOf(s.Context(), root.broker(), readers.FigureAgeMs,
		[]api.QueueRef{b, {Queue: "ranked-c"}})
	if err != nil || ages[0] <= 0 || ages[1] != 0 {
		s.Errorf("the ages of a queue with messages and of an empty one are %v, %v", ages, err)
	}

	viewer := s.user("ranked-viewer", allow(api.OpDescribe, api.ResourceTopic, a.Queue))
	got, err := readers.FiguresOf(s.Context(), viewer.broker(), readers.FigureReady,
		[]api.QueueRef{b, a, {Queue: a.Queue, Subscription: "ranked-d"}})
	if want := []int64{readers.Unknown, 3, readers.Unknown}; err != nil || !slices.Equal(got, want) {
		s.Errorf("a user who may only describe the second queue gets %v, %v", got, err)
	}
}

func testSortedListsOfTenant(s suite) {
	owner := s.tenant("sorting")
	for _, name := range []string{"own-a", "own-b"} {
		s.ok(owner.client().Admin().CreateTopic(s.Context(),
			client.TopicSpec{Name: name, Partitions: 1, Settings: map[string]string{"queue": "true"}}))
	}
	owner.does("publish-queue", "queue", "own-b", "value", "x")
	owner.lists("/topics", "own-", "-records", "b a")
	owner.lists("/queues", "own-", "-ready", "b a")
	owner.shows("/broker?id=1", "Broker 1", "!Memory")
}

package translate_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

// joinStreams joins the streams group "app", whose topology reads "clicks" and has one changelog.
func (u *user) joinStreams(changelog string) *kmsg.StreamsGroupHeartbeatResponse {
	none := []kmsg.TaskIDs{}
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: u.mark, RebalanceTimeoutMillis: 60_000,
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: u.mark, Port: 1},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0",
				SourceTopics: []string{"clicks"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog}}}}}}
	cl := u.kafka()
	defer cl.Close()
	for {
		resp, err := req.RequestWith(u.ctx, cl.SeedBrokers()[0])
		u.ok(resp, err)
		if !kerr.IsRetriable(kerr.ErrorForCode(resp.ErrorCode)) {
			return resp
		}
	}
}

func (u *user) describeStreams() kmsg.StreamsGroupDescribeResponseGroup {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}
	resp, err := req.RequestWith(u.ctx, u.kafka().SeedBrokers()[0])
	u.must(err)
	return resp.Groups[0]
}

// denying runs f while the user is denied an operation on a topic.
func (u *user) denying(operation, topic string, f func()) {
	acl := client.ACL{Resource: "topic", Name: topic, Principal: "User:ada", Host: "*", Operation: operation, Deny: true}
	u.must(u.admin.CreateACLs(u.ctx, acl))
	f()
	_, err := u.admin.DeleteACLs(u.ctx, acl)
	u.must(err)
}

// streamsGroupWrite has the group's internal topic created with the permissions of its member.
func (u *user) streamsGroupWrite() {
	u.ok(u.native.Admin().CreateTopic(u.ctx, client.TopicSpec{Name: "clicks", Partitions: 1}))
	u.must(u.broker.AlterGroup(u.ctx, api.AlterGroupRequest{Group: u.key.Qualify("app"),
		Set: map[string]string{"streams.initial.rebalance.delay.ms": "0", "streams.heartbeat.interval.ms": "15000"}}))
	changelog := "log-" + u.mark
	u.denying("describe", changelog, func() {
		u.has(fmt.Sprint(kerr.ErrorForCode(u.joinStreams(changelog).ErrorCode)), "TOPIC_AUTHORIZATION_FAILED")
	})
	u.denying("create", changelog, func() {
		u.has(fmt.Sprint(u.joinStreams(changelog).Status), "may not create topic \""+changelog)
	})
	for tick := time.Tick(20 * time.Millisecond); len(u.joinStreams(changelog).ActiveTasks) == 0; {
		<-tick
	}
}

func (u *user) streamsGroupRead() {
	changelog := "log-" + u.mark
	u.has(fmt.Sprint(u.joinStreams(changelog).PartitionsByUserEndpoint), "clicks [0]")
	u.has(u.ok(*u.describeStreams().Topology, nil), changelog)
	u.has(u.ok(u.native.Admin().DescribeGroup(u.ctx, "app")), "clicks")
	if !slices.ContainsFunc(u.broker.Metadata(nil).Topics,
		func(t api.TopicMetadata) bool { return t.Name == u.key.Qualify(changelog) }) {
		u.Errorf("%s has no changelog", u.mark)
	}
	u.denying("describe", changelog, func() {
		if g := u.describeStreams(); g.ErrorCode != kerr.TopicAuthorizationFailed.Code || g.Topology != nil {
			u.Errorf("%s sees a topology with a hidden topic: %+v", u.mark, g)
		}
	})
}

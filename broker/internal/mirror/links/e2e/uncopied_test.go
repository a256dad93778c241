package e2e

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

var lossySwitchover = mirror.PromoteRequest{Switchover: true, AllowStateLoss: true}

// withoutCopiers keeps a cluster at the last feature level whose mirrors copy no state of modules.
func withoutCopiers(cfg *broker.Config) {
	cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.MirroredState - 1}
}

// alterCursor changes the Pulsar subscription billing of the topic orders.
func (s *site) alterCursor(action pulsar.Action) {
	s.t.Helper()
	ref := pulsar.Ref{TopicPartition: api.TopicPartition{Topic: "orders"}, Subscription: "billing"}
	try(s.b().AlterPulsarSubscription(s.ctx,
		pulsar.AlterRequest{Ref: ref, Action: action, To: pulsar.Position{Entry: pulsar.Earliest}, Count: 1})).must(s.t)
}

func (s *site) awaitLogStart(start record.Offset) {
	s.t.Helper()
	s.until(fmt.Sprint("the log starts at ", start), func() bool {
		replica, _ := s.b().LocalReplica(api.TopicPartition{Topic: "orders"})
		return replica.LogStart == start
	})
}

func (s *site) deleteAllRecords() {
	s.t.Helper()
	try(s.b().DeleteRecords(s.ctx, api.TopicPartition{Topic: "orders"}, -1)).must(s.t)
}

func TestSwitchoverNamesWhatItWouldDrop(t *testing.T) {
	t.Parallel()
	withAMQP := func(cfg *broker.Config) { equal(t, cfg.SetOption("amqp-addr", "127.0.0.1:0"), nil) }
	from, to := start(t, 1, withAMQP), start(t, 1, withoutCopiers)
	from.topic("orders", nil)
	from.alterCursor(pulsar.Create)
	from.topic("tasks", settings{"queue": "true", api.SQSDropAfter: "600"})
	equal(t, streams.Create(from.ctx, from.b(), streams.CreateRequest{Name: "clicks", Shards: 1}), nil)
	conn := try(amqp.Dial("amqp://" + from.b().Addr("amqp"))).must(t)
	defer conn.Close()
	try(try(conn.Channel()).must(t).QueueDeclare("jobs", true, false, false, false, nil)).must(t)
	parts := inspect.Of(from.b())
	for topic, want := range map[string]string{"orders": "pulsar-subscription", "jobs": "queue"} {
		readers := try(parts.Modules.Readers(from.ctx, parts.Route.Metadata.Latest().Topic(topic))).must(t)
		equal(t, len(readers), 1)
		equal(t, string(readers[0].Kind), want)
	}
	try(to.mirror(from, ".*")).must(t)
	refusal := try(to.promote(switchover))
	for _, name := range []string{`subscription "billing"`, `stream "clicks"`, `queue "jobs"`, `topic "tasks"`} {
		refusal.fails(t, name)
	}
	equal(t, to.status().State, mirror.Active)
	equal(t, from.Produce("orders", 0, "still writable"), 0)
}

func TestLongRefusalBeginsWithEachKindOfState(t *testing.T) {
	t.Parallel()
	from, to := start(t, 1), start(t, 1, withoutCopiers)
	for i := range 10 {
		name := fmt.Sprint(strings.Repeat("stream", 20), i)
		equal(t, streams.Create(from.ctx, from.b(), streams.CreateRequest{Name: name, Shards: 1}), nil)
	}
	from.topic("tasks", settings{"queue": "true", api.SQSDropAfter: "600"})
	try(to.mirror(from, ".*")).must(t)
	_, err := to.promote(switchover)
	shown := fmt.Sprintf("%.1000v", err) // gRPC clients get no more.
	for _, text := range []string{"--allow-state-loss", "Kinesis stream", `topic "tasks"`} {
		if !strings.Contains(shown, text) {
			t.Errorf("the refusal does not begin with %s: %s", text, shown)
		}
	}
}

func TestSwitchoverNoticesStateAfterItsFirstCheck(t *testing.T) {
	from, to := twoSites(t, 1)
	from.topic("orders", nil)
	try(to.b().CreateMirror(to.ctx,
		mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "orders", Groups: "app"})).must(t)
	to.failAt(switchover, mirror.StepDemote, false)
	from.alterCursor(pulsar.Create)
	try(to.promote(switchover)).fails(t, "billing")
	to.checkReadOnly()
	from.alterCursor(pulsar.Delete)
	try(to.promote(switchover)).must(t)
}

func TestMirrorKeepsTheBacklogOfAPulsarSubscription(t *testing.T) {
	from, to := pair(t, withoutCopiers)
	from.alterCursor(pulsar.Create)
	from.alterCursor(pulsar.Skip)
	try(to.promote(lossySwitchover)).must(t)
	to.deleteAllRecords()
	from.awaitWarning("keeps records")
	from.awaitLogStart(1)
	from.Stop(1)
	from.Restart(1)
	to.Produce("orders", 0, "d")
	from.awaitEnd("orders", 4)
	from.awaitLogStart(1)
	from.alterCursor(pulsar.Delete)
	from.awaitLogStart(3)
}

func TestMirrorKeepsTheBacklogOfAQueueSubscription(t *testing.T) {
	t.Parallel()
	from, to := start(t, 1), start(t, 1)
	from.topic("orders", settings{"queue": "true"})
	from.Produce("orders", 0, "a", "b", "c")
	from.rewind("orders", "excluded")
	try(to.b().CreateMirror(to.ctx,
		mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "orders", Groups: "app"})).must(t)
	try(to.promote(switchover)).must(t)
	to.deleteAllRecords()
	from.awaitWarning("keeps records")
	equal(t, from.values("orders"), "abc")
	equal(t, from.b().DropSubscription(from.ctx, api.QueueRef{Queue: "orders", Subscription: "excluded"}), nil)
	from.awaitLogStart(3)
}

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

func (s *site) awaitSetting(key, value string) {
	s.t.Helper()
	s.until(key+"="+value, func() bool {
		return slices.ContainsFunc(try(s.b().TopicSettings(s.ctx, "orders")).must(s.t),
			func(c api.TopicSetting) bool { return c.Key == key && c.Value == value })
	})
}

func TestTopicsFollow(t *testing.T) {
	from, to := pair(t)
	ctx := t.Context()
	to.checkReadOnly()
	to.topic("orders-own", nil)
	for _, name := range []string{"old-orders", "orders-own", "orders-new"} {
		from.topic(name, nil)
		from.Produce(name, 0, "theirs")
	}
	to.awaitEnd("orders-new", 1)
	to.awaitWarning("already exists")
	equal(t, to.Produce("orders-own", 0, "ours"), 0)
	equal(t, to.b().Metadata([]string{"old-orders"}).Topics[0].Unknown, true)

	for _, policy := range []string{"compact", ""} {
		alter := api.AlterTopicRequest{Name: "orders", Set: map[string]string{"cleanup.policy": policy}}
		try(to.b().AlterTopic(ctx, alter)).fails(t, "belongs to mirror")
	}
	try(to.b().AlterTopic(ctx, api.AlterTopicRequest{Name: "orders", Set: map[string]string{"flush": "os"}})).must(t)

	grow := api.CreatePartitionsRequest{Name: "orders", Total: 2}
	try(to.b().CreatePartitions(ctx, grow)).fails(t, "belongs to mirror")
	try(from.b().CreatePartitions(ctx, grow)).must(t)
	try(from.b().AlterTopic(ctx, api.AlterTopicRequest{Name: "orders", Set: map[string]string{"queue": "true"}})).must(t)
	to.awaitSetting("queue", "true")
	try(from.b().AlterTopic(ctx, api.AlterTopicRequest{Name: "orders", Unset: []string{"queue"}})).must(t)
	to.awaitSetting("queue", "false")
	equal(t, len(to.Describe("orders").Partitions), 2)
	equal(t, from.b().AlterBroker(ctx, api.AlterBrokerRequest{Broker: api.NoBroker,
		Set: map[string]string{"log.retention.ms": "-1"}}), nil)
	to.awaitSetting("retention.ms", "-1")

	equal(t, from.b().DeleteTopic(ctx, api.DeleteTopicRequest{Name: "orders-new"}), nil)
	to.awaitWarning("deleted")
	equal(t, to.values("orders-new"), "theirs")
	try(to.promote(mirror.PromoteRequest{})).fails(t, "deleted")
}

func TestOffsetsFollow(t *testing.T) {
	from, to := pair(t)
	from.commit("ahead", 100)
	to.until("the offset is copied", func() bool { return to.committed("ahead").Offset >= 0 })
	got := to.committed("ahead")
	equal(t, fmt.Sprintln(got.Offset, got.LeaderEpoch, got.Metadata), "3 -1 note\n")

	member := to.kafka(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	equal(t, member.PollFetches(t.Context()).Err(), nil)
	from.commit("busy", 2)
	to.awaitWarning(`group "busy"`)
	equal(t, to.committed("busy").Offset, -1)
	try(to.promote(switchover)).fails(t, `group "busy" cannot be copied`)
	equal(t, to.status().State, mirror.Active)
	member.LeaveGroup()
	to.until("the empty group follows", func() bool { return to.committed("busy").Offset == 2 })
}

func TestOffsetsWaitForTheLogStart(t *testing.T) {
	t.Parallel()
	from, to := start(t, 1), start(t, 1)
	from.topic("orders", nil)
	from.Produce("orders", 0, "a", "b", "c", "d")
	try(from.b().DeleteRecords(from.ctx, api.TopicPartition{Topic: "orders"}, 2)).must(t)
	from.commit("app", 3)
	const earliest = "\xff\xff\xff\xff\xff\xff\xff\xfe" // in the ListOffsets request before the first fetch
	to.fault.Store(&fault{text: earliest})
	try(to.mirror(from, "orders")).must(t)
	to.awaitRounds(2)
	equal(t, to.committed("app").Offset, -1)
	to.fault.Store(nil)
	to.until("the offset is copied", func() bool { return to.committed("app").Offset == 3 })
}

func TestNameClashStaysInStatus(t *testing.T) {
	from, to := pair(t)
	to.topic("orders-own", nil)
	from.topic("orders-own", nil)
	const clash = `topic "orders-own" is not copied: it already exists in this cluster`
	to.awaitWarning(clash)
	from.Crash(1)
	to.until("a round fails", func() bool { return to.status().Error != "" })
	equal(t, slices.Contains(try(to.promote(force)).must(t).Warnings, clash), true)
}

func TestQueuesResumeWhereTheSourceWas(t *testing.T) {
	t.Parallel()
	from, to, ctx := start(t, 1), start(t, 1), t.Context()
	from.topic("jobs-dead", nil)
	from.topic("jobs", map[string]string{"queue": "true", "queue.dead.letter.topic": "jobs-dead"})
	from.Produce("jobs", 0, "a", "b", "c")
	equal(t, len(try(to.mirror(from, "jobs.*")).must(t).Warnings), 0)
	receive := func(s *site, ref api.QueueRef) api.Delivery {
		return try(s.b().ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: 20 * time.Second})).must(t)[0]
	}
	own, named := api.QueueRef{Queue: "jobs"}, api.QueueRef{Queue: "jobs", Subscription: "audit"}
	for _, ref := range []api.QueueRef{own, named, named} {
		done := []api.Settlement{{Token: receive(from, ref).Token, Verb: api.SettleAccept}}
		equal(t, try(from.b().SettleMessages(ctx, ref, done)).must(t)[0], nil)
	}
	receive(from, own)
	try(to.promote(mirror.PromoteRequest{})).must(t)
	equal(t, string(receive(to, own).Value)+string(receive(to, named).Value), "cc") // "b" is still locked
}

func TestLoopsAreRefused(t *testing.T) {
	a, b := pair(t)
	c := start(t, 1)
	try(c.mirror(b, "orders")).must(t)
	c.awaitEnd("orders", 3)
	for _, from := range []*site{a, b, c} {
		try(a.mirror(from, ".*")).fails(t, "loop")
	}
	b.topic("west", nil)
	b.Produce("west", 0, "w")
	try(a.mirror(b, "west|orders-late")).must(t)
	a.awaitEnd("west", 1)
	a.topic("orders-late", nil)
	a.awaitWarning("loop")
}

func TestBadRequests(t *testing.T) {
	from, to := pair(t)
	src := from.source()
	for want, req := range map[string]mirror.CreateRequest{
		"name":           {Name: "a/b", Topics: "x", Source: src},
		"already exists": {Name: link.Name, Topics: "x", Source: src},
		"topic pattern":  {Name: "x", Source: src},
		"parsing":        {Name: "x", Topics: "x", Groups: "a)(b", Source: src},
		"1024":           {Name: "x", Topics: strings.Repeat("x", 1025), Source: src},
		"negative":       {Name: "x", Topics: "x", BytesPerSecond: -1, Source: src},
		"address":        {Name: "x", Topics: "x"},
	} {
		try(to.b().CreateMirror(to.ctx, req)).fails(t, want)
	}
	try(to.promote(mirror.PromoteRequest{Force: true, Switchover: true})).fails(t, "exclude")
	try(from.b().PauseMirror(to.ctx, link)).fails(t, "no mirror")
	try(to.b().DeleteMirror(to.ctx, link)).fails(t, "read-only topics")
	try(to.promote(mirror.PromoteRequest{Switchover: true, Reverse: src})).fails(t, "reverse link")
	equal(t, to.status().State, mirror.Active)
	equal(t, from.Produce("orders", 0, "d"), 3)
}

func TestRestoredLinksArePaused(t *testing.T) {
	url := "file://" + t.TempDir()
	store := func(cfg *broker.Config) { cfg.ObjectStore.URL = url }
	from, to := pair(t, store)
	var id string
	to.Eventually("a backup", func() error {
		backup, err := to.b().CreateBackup(to.ctx, storage.CreateRequest{})
		id = backup.ID
		return err
	})
	try(to.b().RestoreTopic(to.ctx, storage.RestoreRequest{Backup: id, Topic: "orders", NewTopic: "copy"})).must(t)
	equal(t, to.Produce("copy", 0, "x"), 3)
	to.Crash(1)
	from.Produce("orders", 0, "d")

	restored := start(t, 1, store, func(cfg *broker.Config) { cfg.RestoreFrom = id })
	equal(t, restored.status().State, mirror.Paused)
	restored.checkReadOnly()
	equal(t, restored.values("orders"), "abc")
	try(restored.b().ResumeMirror(to.ctx, link)).must(t)
	restored.awaitEnd("orders", 4)
}

func FuzzPeerRequest(f *testing.F) {
	f.Add([]byte(`{"Switch":{"Step":"demote","Topics":[{"name":"a"}]},"Secrets":{"Password":"p"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if req, err := mirror.DecodePeerRequest(data); err == nil {
			encoded := try(req.Encode()).must(t)
			again := try(mirror.DecodePeerRequest(encoded)).must(t)
			equal(t, string(try(again.Encode()).must(t)), string(encoded))
		}
	})
}

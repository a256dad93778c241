package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	switchover = mirror.PromoteRequest{Switchover: true}
	cancel     = mirror.PromoteRequest{Cancel: true}
	force      = mirror.PromoteRequest{Force: true}
)

// interrupt ends a promotion when a condition holds, and requires that it had not succeeded.
func (s *site) interrupt(req mirror.PromoteRequest, when func() bool) {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	req.Name = link.Name
	b, done := s.b(), make(chan result[mirror.Status], 1)
	go func() { done <- try(b.PromoteMirror(ctx, req)) }()
	s.until("the point of the interruption", when)
	stop()
	(<-done).fails(s.t, "")
}

func (s *site) failAt(req mirror.PromoteRequest, step string, reply bool) {
	s.t.Helper()
	f := &fault{text: `"Step":"` + step, reply: reply}
	s.fault.Store(f)
	s.interrupt(req, func() bool { return f.hits.Load() > 0 })
	s.fault.Store(nil)
}

func TestPromotionCatchesUp(t *testing.T) {
	from, to := pair(t)
	try(to.b().PauseMirror(to.ctx, link)).must(t)
	try(to.promote(mirror.PromoteRequest{})).fails(t, "paused")
	from.Produce("orders", 0, "d", "e")
	from.commit("app", 4)
	try(to.mirror(to, "orders.*")).fails(t, "belongs to this cluster")
	changed := mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: "orders.*", Groups: "app"}
	equal(t, try(to.b().CreateMirror(to.ctx, changed)).must(t).Groups, "app")
	try(to.b().ResumeMirror(to.ctx, link)).must(t)
	for range 2 {
		equal(t, try(to.promote(mirror.PromoteRequest{})).must(t).State, mirror.Promoted)
	}
	equal(t, to.committed("app").Offset, 4)
	try(to.b().DeleteMirror(to.ctx, link)).must(t)
	to.Stop(1)
	to.Restart(1)
	equal(t, to.Produce("orders", 0, "f"), 5)
}

func (s *site) beginPulsarTransaction() (id pulsar.TransactionID) {
	s.Eventually("a Pulsar transaction", func() (err error) {
		id, err = pulsar.Begin(s.ctx, s.Broker(1), 0, 10*time.Minute)
		return err
	})
	return id
}

// The first transaction of each cluster has the same slot and epoch.
func TestPromotedClusterKnowsNoPulsarTransactionOfItsSource(t *testing.T) {
	from, to := pair(t)
	stale := from.beginPulsarTransaction()
	try(to.promote(force)).must(t)
	fresh := to.beginPulsarTransaction()
	equal(t, api.CodeOf(pulsar.End(to.ctx, to.Broker(1), stale, true)), pulsar.CodeNoTransaction)
	equal(t, pulsar.CheckOpen(to.ctx, to.Broker(1), fresh), nil)
}

func TestForcedPromotionReportsLag(t *testing.T) {
	from, to := pair(t)
	from.Crash(1)
	to.until("the lag shows", func() bool { return to.status().Lag > 0 })
	try(to.promote(mirror.PromoteRequest{Timeout: time.Second})).fails(t, "force")
	to.checkReadOnly()
	got := try(to.promote(force)).must(t)
	equal(t, got.Lag > 0 && got.Partitions[0].End == 3, true)
	equal(t, to.Produce("orders", 0, "d"), 3)
}

func TestSwitchoverUnderLoadLosesNothing(t *testing.T) {
	t.Parallel()
	from, to := start(t, 3), start(t, 3)
	from.topic("orders", nil)
	try(to.mirror(from, "orders")).must(t)
	var want string
	var end record.Offset
	for range 2 {
		var wg sync.WaitGroup
		wg.Go(func() {
			for ; ; end++ {
				value := fmt.Sprint(end, ",")
				if _, err := from.TryProduce(t.Context(), "orders", 0, value); err != nil {
					return
				}
				want += value
			}
		})
		controller := to.b().Metadata(nil).Controller
		to.Crash(controller)
		try(to.promote(switchover)).must(t)
		wg.Wait()
		to.Restart(controller)
		from.checkReadOnly()
		equal(t, to.Produce("orders", 0, "|"), int64(end))
		want, end = want+"|", end+1
		from.awaitEnd("orders", end)
		equal(t, from.values("orders"), want)
		equal(t, to.values("orders"), want)
		from, to = to, from
	}
}

func TestSwitchoverWaitsForTransactions(t *testing.T) {
	from, to := pair(t)
	producer := from.kafka(kgo.TransactionalID("tx"))
	equal(t, producer.BeginTransaction(), nil)
	equal(t, producer.ProduceSync(to.ctx, kgo.StringRecord("d")).FirstErr(), nil)
	to.failAt(switchover, mirror.StepDemote, true)
	try(to.promote(mirror.PromoteRequest{Switchover: true, Timeout: 2 * time.Second})).fails(t, "open transaction")
	equal(t, producer.EndTransaction(to.ctx, kgo.TryCommit), nil)
	try(to.promote(switchover)).must(t)
	to.Produce("orders", 0, "e")
	consumer, got := to.kafka(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), ""
	for !strings.HasSuffix(got, "e") {
		consumer.PollFetches(to.ctx).EachRecord(func(r *kgo.Record) { got += string(r.Value) })
	}
	equal(t, got, "abcde")
}

func TestSwitchoverIsRepeated(t *testing.T) {
	from, to := pair(t)
	for step, state := range map[string]string{mirror.StepCheck: mirror.Active,
		mirror.StepDemote: mirror.Draining, mirror.StepReverse: mirror.Reversing} {
		for _, reply := range []bool{false, true} {
			to.failAt(switchover, step, reply)
			for _, s := range []*site{from, to} {
				s.Crash(1)
				s.Restart(1)
			}
			equal(t, to.status().State, state)
			if state == mirror.Reversing {
				try(to.promote(cancel)).fails(t, "repeat")
				from.checkReadOnly()
			} else {
				to.checkReadOnly()
			}
			try(to.promote(switchover)).must(t)
			from.awaitEnd("orders", record.Offset(to.Produce("orders", 0, "x")+1))
			from, to = to, from
		}
	}
	equal(t, to.values("orders"), "abcxxxxxx")
}

func TestSwitchoverIsCanceled(t *testing.T) {
	from, to := pair(t)
	for _, reply := range []bool{false, true} {
		to.failAt(switchover, mirror.StepDemote, reply)
		to.failAt(cancel, mirror.StepCancel, reply)
		try(to.promote(switchover)).fails(t, "repeat the cancellation")
		equal(t, try(to.promote(cancel)).must(t).State, mirror.Active)
		late := mirror.SwitchRequest{Step: mirror.StepDemote, Attempt: 1, SourceClusterID: to.status().SourceClusterID,
			TargetClusterID: to.b().Metadata(nil).ClusterID, Reverse: mirror.CreateRequest{Name: link.Name}}
		try(from.b().SwitchMirrorSource(to.ctx, late)).fails(t, "canceled")
		to.awaitEnd("orders", record.Offset(from.Produce("orders", 0, "x")+1))
	}

	to.failAt(switchover, mirror.StepDemote, true)
	try(from.promote(force)).must(t)
	from.Produce("orders", 0, "y")
	try(to.promote(switchover)).fails(t, "overridden")
	try(to.promote(cancel)).must(t)
	try(to.promote(switchover)).must(t)
	equal(t, to.values("orders"), "abcxxy")
}

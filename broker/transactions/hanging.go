package transactions

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// endHanging ends transactions that are open in a partition and nowhere else, so that they do not hold up its readers
// for ever. There should be none: a batch gets into a partition only after the coordinator knows of it. But a
// transaction may outlive what its coordinator knows, as where a marker was written by hand.
func (t *Transactions) endHanging() {
	for wake.Pause(t.route.Context, t.cfg.HangingAfter/3) {
		open := t.oldTransactions()
		if len(open) == 0 {
			continue
		}
		questions := make([]txn.Question, len(open))
		for i, m := range open {
			questions[i] = txn.Question{Participant: m.Participant, ProducerID: m.ProducerID, Number: m.Number}
		}
		replies, err := t.askAll(t.route.Context, adminRequest{Op: opRunning, Questions: questions})
		if err != nil {
			continue // as long as one coordinator is not asked, nobody knows
		}
		if !t.route.Sync(t.route.Context) || t.route.Metadata.Latest().Recovery.Unfinished() {
			continue // a recovery may commit what a recovered coordinator does not know
		}
		for i, m := range open {
			if !slices.ContainsFunc(replies, func(r adminReply) bool { return len(r.Running) == len(open) && r.Running[i] }) {
				t.log.Warn("aborting a hanging transaction that no coordinator knows",
					"topic", m.Topic, "partition", m.Partition,
					"producer", m.ProducerID, "number", m.Number)
				if err := t.markAnywhere(t.route.Context, m); err != nil {
					t.log.Warn("a hanging transaction could not be ended yet", "topic", m.Topic, "partition", m.Partition, "error",
						err)
				}
			}
		}
	}
}

// oldTransactions are those that partitions led here have had open for long, as markers that would abort them.
func (t *Transactions) oldTransactions() (open []txn.Marker) {
	before := time.Now().Add(-t.cfg.HangingAfter)
	for _, h := range t.route.Replicas().All() {
		for m, since := range OpenIn(h) {
			if since.Before(before) {
				open = append(open, m)
			}
		}
	}
	return open
}

// OpenIn returns the transactions that have records, acknowledgements or offsets open in a replica that leads. Each is
// the marker that would abort it, with the time at which it began there. A mirror has none, because its transactions
// have their coordinators at the source.
func OpenIn(h *replicas.Replica) map[txn.Marker]time.Time {
	r := h.Open()
	if r == nil || !r.IsLeader() || r.Mirrored() {
		return nil
	}
	x, open := participantOf(h), map[txn.Marker]time.Time{}
	add := func(m txn.Marker, since time.Time) {
		if earlier, known := open[m]; !known || since.Before(earlier) {
			open[m] = since
		}
	}
	for _, o := range r.OpenTransactions() {
		add(txn.Marker{Participant: x, ProducerID: o.ProducerID, Epoch: o.Epoch, CoordinatorEpoch: o.CoordinatorEpoch,
			Number: o.Number}, o.Since)
	}
	if acks, ok := h.Service().(acknowledgements); ok {
		acks.EachPrepared(func(producer int64, number uint64, since time.Time) {
			add(txn.Marker{Participant: x, ProducerID: producer, Number: number}, since)
		})
	}
	if c := coordinators.Of(h); c != nil {
		for _, o := range c.Groups.OpenTxns() {
			add(txn.Marker{Participant: x, ProducerID: o.ProducerID, Number: o.Number}, time.UnixMilli(o.Since))
		}
	}
	return open
}

package transactions

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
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
		r := h.Open()
		if r == nil || !r.IsLeader() || r.Mirrored() { // a mirror's transactions have their coordinators at the source
			continue
		}
		x := participantOf(h)
		for _, o := range r.OpenTransactions() {
			if o.Since.Before(before) {
				open = append(open, txn.Marker{Participant: x, ProducerID: o.ProducerID, Epoch: o.Epoch,
					CoordinatorEpoch: o.CoordinatorEpoch, Number: o.Number})
			}
		}
		open = append(open, oldAcknowledgements(h, before)...)
		if c := coordinators.Of(h); c != nil {
			open = append(open, oldOffsets(x, c.Groups, before)...)
		}
	}
	return open
}

func oldOffsets(x txn.Participant, groups *group.Coordinator, before time.Time) (open []txn.Marker) {
	for _, o := range groups.OpenTxns() {
		if o.Since < before.UnixMilli() {
			open = append(open, txn.Marker{Participant: x, ProducerID: o.ProducerID, Number: o.Number})
		}
	}
	return open
}

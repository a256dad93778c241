package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/transactions"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// A transaction is committed if its coordinator or any partition has the commit, and otherwise aborted. That covers
// those of Kafka, Pulsar and transacted AMQP and JMS sessions, with their records, offsets and acknowledgements.

// namedPartitionsMax bounds the partitions that one finding names.
const namedPartitionsMax = 8

func (w *work) list(ctx context.Context, p led) (out reply, err error) {
	if p.coordinators != nil {
		if out.Findings, err = w.abortOngoing(ctx, p); err != nil {
			return out, err
		}
	}
	for marker, since := range transactions.OpenIn(p.Replica) {
		out.Open = append(out.Open, openTransaction{marker, since})
	}
	return out, nil
}

// abortOngoing keeps producers from committing a transaction of which a part may be lost. If the coordinator itself is
// recovered, the abort reaches no participant, so a commit marker still overrules it.
func (w *work) abortOngoing(ctx context.Context, p led) (findings []string, _ error) {
	c := p.coordinators.Transactions
	open, err := c.OpenWith(func(x txn.Participant) bool {
		return p.recovered != nil || w.recovery.Find(transport.GroupID(x.ID)) != nil
	})
	if err != nil {
		return nil, err
	}
	for _, t := range open {
		aborted, err := c.AbortIfOngoing(ctx, t)
		if err != nil {
			return findings, err
		}
		if p.recovered == nil && !aborted && t.State != txn.PrepareAbort {
			findings = append(findings, fmt.Sprintf("%s was decided while a partition was without a quorum, and may be "+
				"incomplete", nameOf(transactionID{t.ProducerID, t.Number}, t.TransactionalID)))
		}
	}
	return findings, nil
}

// search finds commits in the coordinators' state, and in markers for records, offsets and acknowledgements.
func (w *work) search(ctx context.Context, p led) (out reply, err error) {
	var q partition.CommitSearch
	if acks, ok := p.Service().(*queue.Service); ok {
		q.InCommand = acks.CommitFinder()
	}
	if p.coordinators != nil {
		q.InCommand = group.EachCommit
		out.Coordinated, err = w.coordinatedBy(p)
	}
	if err != nil || p.log.Mirrored() {
		return out, err
	}
	for _, o := range w.Open {
		q.Open = append(q.Open, partition.OpenTransaction{ProducerID: o.ProducerID, Number: o.Number, Since: o.Since})
	}
	found, complete, err := p.log.FindCommits(ctx, q)
	for i, committed := range found {
		if committed {
			out.Committed = append(out.Committed, w.Open[i].id())
		}
	}
	if err == nil && !complete {
		out.Findings = append(out.Findings, fmt.Sprintf(
			"the search for commits in %s has reached its limit, so an aborted transaction may be committed there", p.Name()))
	}
	return out, err
}

func (w *work) coordinatedBy(p led) (out []coordinated, _ error) {
	producers := map[int64]bool{}
	for _, o := range w.Open {
		producers[o.ProducerID] = true
	}
	list, err := p.coordinators.Transactions.LatestOf(producers)
	for _, latest := range list {
		out = append(out, coordinated{latest, p.recovered == nil})
	}
	return out, err
}

// decide returns the markers to write. It leaves a transaction to an intact coordinator that is going to end it.
func decide(open []openTransaction, known reply, recovered func(api.PartitionID) bool) (ends []openTransaction) {
	coordinators, committed := map[int64]coordinated{}, map[transactionID]bool{}
	for _, id := range known.Committed {
		committed[id] = true
	}
	for _, c := range known.Coordinated {
		coordinators[c.ProducerID] = c
		if c.State == txn.PrepareCommit || c.State == txn.CompleteCommit {
			committed[transactionID{c.ProducerID, c.Number}] = true
		}
	}
	for _, o := range open {
		c := coordinators[o.ProducerID]
		if c.Intact && (!recovered(o.ID) || c.Number == o.Number && c.ending()) {
			continue
		}
		o.Commit = committed[o.id()]
		ends = append(ends, o)
	}
	return ends
}

// ending reports whether the coordinator has yet to write the markers of its latest transaction.
func (c *coordinated) ending() bool {
	return c.State == txn.Ongoing || c.State == txn.PrepareCommit || c.State == txn.PrepareAbort
}

func (w *work) end(ctx context.Context, p led) error {
	for _, o := range w.Open {
		if o.ID != api.PartitionID(p.Group) {
			continue
		}
		if err := w.host.Transactions.MarkReplica(ctx, p.Replica, o.Marker); err != nil {
			return err
		}
	}
	return nil
}

// describe returns one sentence for each transaction.
func describe(ends []openTransaction, known reply) (findings []string) {
	names, partitions, commits := map[int64]string{}, map[transactionID][]string{}, map[transactionID]bool{}
	for _, c := range known.Coordinated {
		names[c.ProducerID] = c.TransactionalID
	}
	for _, o := range ends {
		partitions[o.id()] = append(partitions[o.id()], fmt.Sprintf("%s/%d", o.Topic, o.Partition))
		commits[o.id()] = o.Commit
	}
	for id, list := range partitions {
		slices.Sort(list)
		list = slices.Compact(list)
		where := strings.Join(list[:min(len(list), namedPartitionsMax)], ", ")
		if more := len(list) - namedPartitionsMax; more > 0 {
			where += fmt.Sprintf(" and %d more partitions", more)
		}
		outcome := "aborted in %s, because no commit has survived: its producer may have been told of one"
		if commits[id] {
			outcome = "committed in %s, and may be incomplete"
		}
		findings = append(findings, nameOf(id, names[id.Producer])+" was "+fmt.Sprintf(outcome, where))
	}
	slices.Sort(findings)
	return findings
}

func nameOf(id transactionID, transactionalID string) string {
	return fmt.Sprintf("transaction %d of producer %d (%s)", id.Number, id.Producer,
		cmp.Or(transactionalID, "unknown transactional ID"))
}

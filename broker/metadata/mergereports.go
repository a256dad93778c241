package metadata

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// mergeFrom is the number of brokers from which the leader merges their reports.
	mergeFrom = 16
	// mergeDelay is how long reports wait for others, per broker: 25 ms with 100 brokers. It is about twice what the
	// leader spends on sending an entry to a broker.
	mergeDelay = 250 * time.Microsecond
	// mergeMax bounds the partitions of a merged report.
	mergeMax = 4000
)

// reportMerger joins the leader reports of many brokers into one command. After a failure all brokers report, and each
// command goes to all brokers, so the work would otherwise grow with the square of their number.
type reportMerger struct {
	mu   sync.Mutex
	open *mergedReport // takes more reports; may be nil
}

type mergedReport struct {
	Report
	done    chan struct{} // closed when the rest is set
	outcome outcome
	err     error
}

// add returns the command that a report has joined. The first caller of each command must seal and propose it.
func (m *reportMerger) add(r *Report) (merged *mergedReport, first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if first = m.open == nil || len(m.open.Partitions)+len(r.Partitions) > mergeMax; first {
		m.open = &mergedReport{done: make(chan struct{})}
	}
	m.open.Partitions = append(m.open.Partitions, r.Partitions...)
	return m.open, first
}

func (m *reportMerger) seal(r *mergedReport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open == r {
		m.open = nil
	}
}

// onlyLeaders reports whether applying the command again, at any later time, changes nothing. A merged report loses its
// request ID, so the state machine does not recognise a retry.
func (c *Report) onlyLeaders() bool {
	return !slices.ContainsFunc(c.Partitions, func(p PartitionReport) bool { return len(p.Voters) > 0 || p.Leader < 0 })
}

// applyForwarded is applyHere for another broker's command. Merged reports share one outcome, including its Skipped.
func (n *Node) applyForwarded(ctx context.Context, c Command, data []byte) (outcome, error) {
	brokers := len(n.Latest().Brokers)
	r, ok := c.(*Report)
	if !ok || brokers < mergeFrom || !r.onlyLeaders() {
		return n.applyHere(ctx, data)
	}
	merged, first := n.reports.add(r)
	if first {
		time.Sleep(time.Duration(brokers) * mergeDelay)
		n.reports.seal(merged)
		n.applyMerged(merged)
	}
	select {
	case <-merged.done:
		return merged.outcome, merged.err
	case <-ctx.Done():
		return outcome{}, ctx.Err()
	}
}

func (n *Node) applyMerged(r *mergedReport) {
	defer close(r.done)
	ctx, cancel := context.WithTimeout(n.ctx, attemptTimeout)
	defer cancel()
	var data []byte
	if data, r.err = encodeCommand(randomName(), &r.Report); r.err == nil {
		r.outcome, r.err = n.applyHere(ctx, data)
	}
}

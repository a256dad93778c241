// Package leaders reports the leaders and voters of partitions to the metadata group.
package leaders

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

// Metadata is the part of *metadata.Node that a Reporter uses.
type Metadata interface {
	Propose(context.Context, metadata.Command) (metadata.Result, error)
}

// Reporter tells the metadata what the leaders on this broker see, many partitions in one command. A report that cannot
// be delivered is dropped: the leader compares with the metadata and posts it again. So nothing queues up beyond one
// report per partition.
type Reporter struct {
	node    Metadata
	timeout time.Duration
	log     hclog.Logger
	mu      sync.Mutex
	pending map[api.TopicPartition]metadata.PartitionReport
	wake    chan struct{}
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}
}

const (
	// reportDelay gathers the reports of an election's many partitions into one command.
	reportDelay = 10 * time.Millisecond
	// reportShare is how many times as long as a command took the pause after it is, at the least. While thousands of
	// partitions elect leaders, commands take long. All brokers store and apply each of them, on the disks and with the
	// processors that the elections need.
	reportShare = 10
	// reportDelayMax bounds the pause: brokers without a replica of a partition learn of its leader by these reports.
	reportDelayMax = 100 * time.Millisecond
	reportBatch    = 1000
	// promptMax is up to how many reports the leader of a new partition is reported at once: whoever has created it
	// waits for that.
	promptMax = 8
)

// NewReporter returns a Reporter that gives up a command after the timeout.
func NewReporter(node Metadata, timeout time.Duration, log hclog.Logger) *Reporter {
	r := &Reporter{node: node, timeout: timeout, log: log, pending: map[api.TopicPartition]metadata.PartitionReport{},
		wake: make(chan struct{}, 1), done: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close ends Run and waits for it.
func (r *Reporter) Close() {
	r.cancel()
	<-r.done
}

// Post queues a report in place of an older one of the same partition. One without voters does not replace one of the
// same term that has them.
func (r *Reporter) Post(p metadata.PartitionReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, ok := r.pending[p.TP]
	if !ok || p.Voters != nil || old.Epoch < p.Epoch {
		r.pending[p.TP] = p
	}
	wake.Up(r.wake)
}

// Take removes the reports for one command from the queue.
func (r *Reporter) Take() []metadata.PartitionReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []metadata.PartitionReport
	for tp, p := range r.pending {
		if len(out) == reportBatch {
			wake.Up(r.wake)
			break
		}
		out = append(out, p)
		delete(r.pending, tp)
	}
	return out
}

// Run sends reports until Close.
func (r *Reporter) Run() {
	defer close(r.done)
	delay := time.NewTimer(0)
	defer delay.Stop()
	for next, last := time.Now(), 0; ; {
		select {
		case <-r.wake:
		case <-r.ctx.Done():
			return
		}
		delay.Reset(max(reportDelay, time.Until(next)))
		for due := false; !due && (last > promptMax || !r.prompt()); {
			select {
			case <-delay.C:
				due = true
			case <-r.wake:
			case <-r.ctx.Done():
				return
			}
		}
		if batch := r.Take(); len(batch) > 0 {
			began := time.Now()
			r.send(batch)
			next, last = time.Now().Add(min(reportShare*time.Since(began), reportDelayMax)), len(batch)
		}
	}
}

// prompt says that few reports wait, and that one of them announces the first leader of a partition.
func (r *Reporter) prompt() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) > promptMax {
		return false
	}
	for _, p := range r.pending {
		if p.Voters == nil && p.Epoch <= election.FirstTerm {
			return true
		}
	}
	return false
}

func (r *Reporter) send(batch []metadata.PartitionReport) {
	ctx, cancel := context.WithTimeout(r.ctx, r.timeout)
	defer cancel()
	if _, err := r.node.Propose(ctx, &metadata.Report{Partitions: batch}); err != nil && r.ctx.Err() == nil {
		r.log.Debug("reporting leaders and voters", "partitions", len(batch), "error", err)
	}
}

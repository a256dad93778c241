package kafka

import (
	"slices"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// validations keeps a connection's fetches from delaying a partition whose leadership has just moved to this broker.
//
// The Java consumer validates its position with OffsetForLeaderEpoch before it fetches from a new leader. That request
// queues behind the fetch for its other partitions, and the next such fetch leaves before the response arrives. If the
// other partitions are quiet, each of the two fetches would delay the moved partition by fetch.max.wait.ms.
type validations struct {
	// queued has a value while a validation waits for its turn. Its capacity is 1.
	queued chan struct{}
	// pending is set for as long as it waits, also after a fetch has taken that value.
	pending atomic.Bool
	// last is a partition that was validated since the last fetch, or nil. It belongs to conn.process.
	last *api.TopicPartition
}

// arrive ends the wait of the fetch that is being served.
func (v *validations) arrive() {
	v.pending.Store(true)
	wake.Up(v.queued)
}

// begin undoes arrive if no fetch was waiting.
func (v *validations) begin() {
	v.pending.Store(false)
	select {
	case <-v.queued:
	default:
	}
}

// limitWait lets a validation interrupt a fetch. A fetch that lacks the partition validated before it does not wait.
func (v *validations) limitWait(req *api.FetchRequest) {
	req.Interrupt = v.queued
	validated := func(p api.FetchPartition) bool { return p.TopicPartition == *v.last }
	if v.last != nil && !slices.ContainsFunc(req.Partitions, validated) {
		req.MaxWait = 0
	}
	v.last = nil
}

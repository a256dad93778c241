package records

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/replicas"
)

// successorWait is for how long after the start of a leadership transfer a refused append waits for the new leader.
const successorWait = time.Second

// clientBackoff is how long Kafka's clients pause after an error that names no leader. A wait that spares them the
// pause, but delays other partitions, takes no longer.
const clientBackoff = 100 * time.Millisecond

// lacksLeader says whether err sends the client to another leader without naming it.
func lacksLeader(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Code == api.CodeNotLeader && e.Leader == nil
}

// refuse reports that a batch was not stored. It may block for successorWait.
func (l *Log) refuse(ctx context.Context, tp api.TopicPartition, err error, done func(api.AppendResult, error)) {
	done(api.AppendResult{}, l.nameSuccessor(ctx, tp, err))
}

// nameSuccessor takes the refusal of a batch that was not stored. If this broker is transferring the partition's
// leadership, it waits for the election and returns an error that names the new leader. Otherwise it returns refusal.
//
// A client that gets no name must refresh its metadata, which franz-go, for one, does only every five seconds.
func (l *Log) nameSuccessor(ctx context.Context, tp api.TopicPartition, refusal error) error {
	deadline := l.transferStarted(tp).Add(successorWait)
	if time.Now().After(deadline) {
		return refusal
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for {
		moved := l.route.WatchLeaders()
		_, err := l.route.LedHereNow(tp)
		if err == nil { // the transfer failed
			return refusal
		}
		if api.CodeOf(err) == api.CodeNotLeader {
			return err
		}
		if !moved(ctx) {
			return refusal
		}
	}
}

// nameSuccessors is nameSuccessor for the partitions of a fetch that have no leader.
func (f *fetch) nameSuccessors(ctx context.Context) {
	var until time.Time // one wait for all partitions
	for i := range f.results {
		r := &f.results[i]
		if r.Err == nil || !betweenLeaders(r.Err) {
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(min(f.req.MaxWait, clientBackoff))
		}
		waiting, cancel := context.WithDeadline(ctx, until)
		r.Err = f.log.nameSuccessor(waiting, r.TopicPartition, r.Err)
		cancel()
	}
}

// betweenLeaders says whether an election can be the reason for err.
func betweenLeaders(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeLeaderNotAvailable || code == api.CodeShuttingDown || lacksLeader(err)
}

// ledHereSoon is LedHereNow that waits for a replica which has just won its election. The old leader sends clients here
// one commit before the new one serves.
func (l *Log) ledHereSoon(ctx context.Context, tp api.TopicPartition) (*replicas.Replica, error) {
	led, err := l.route.LedHereNow(tp)
	if err == nil {
		return led, nil
	}
	h := l.localReplica(tp)
	if h == nil || time.Since(h.Elected()) >= clientBackoff {
		return led, err
	}
	ctx, cancel := context.WithDeadline(ctx, h.Elected().Add(clientBackoff))
	defer cancel()
	return l.route.LedHere(ctx, tp)
}

// transferStarted is the zero time unless this broker's replica has started a leadership transfer.
func (l *Log) transferStarted(tp api.TopicPartition) time.Time {
	if h := l.localReplica(tp); h != nil {
		if r := h.Open(); r != nil {
			return r.TransferStarted()
		}
	}
	return time.Time{}
}

// localReplica is nil if this broker has no replica of the partition.
func (l *Log) localReplica(tp api.TopicPartition) *replicas.Replica {
	if p := l.route.Metadata.Latest().Find(tp); p != nil {
		return l.route.Replicas().Get(p)
	}
	return nil
}

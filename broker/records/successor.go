package records

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// successorWait is for how long after the start of a leadership transfer a refused append waits for the new leader.
const successorWait = time.Second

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

// transferStarted is the zero time unless this broker's replica has started a leadership transfer.
func (l *Log) transferStarted(tp api.TopicPartition) time.Time {
	if p := l.route.Metadata.Latest().Find(tp); p != nil {
		if h := l.route.Replicas().Get(p); h != nil {
			if r := h.Open(); r != nil {
				return r.TransferStarted()
			}
		}
	}
	return time.Time{}
}

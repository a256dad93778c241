package records

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// relayLevel is the feature level from which every broker serves methodRound.
const relayLevel = feature.Streams

// The states of a submission. The relay moves it between unsent and sent. Only AppendOnce withdraws one.
const (
	unsent    int32 = iota // no attempt has stored it, and none will before the relay claims it
	sent                   // it is in flight or in doubt
	withdrawn              // its caller has returned
)

// AppendOnce appends a batch without a producer ID, wherever its partition is led. It goes through the partition's
// relay, so it survives the loss of the leader and is stored at most once. CodeRequestTimedOut means that the outcome
// is unknown. After any other error of the relay the batch is not stored.
//
// While the cluster is below the relay's feature level, or this broker can get no producer ID because the metadata
// group has no quorum, AppendOnce is AppendAnywhere. That reports an unknown outcome when the leader is lost.
func (l *Log) AppendOnce(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	ctx, cancel := l.route.Deadline(ctx)
	defer cancel()
	if l.route.Metadata.Level() < relayLevel || !l.awaitProducerIDs(ctx) {
		return l.AppendAnywhere(ctx, req)
	}
	type outcome struct {
		res api.AppendResult
		err error
	}
	ended := make(chan outcome, 1)
	s := &submission{AppendRequest: req, ctx: ctx,
		done: func(res api.AppendResult, err error) { ended <- outcome{res, err} }}
	r, err := l.submit(s, !req.SkipValidation)
	if err != nil {
		return api.AppendResult{}, err
	}
	select {
	case o := <-ended:
		return o.res, o.err
	case <-ctx.Done():
		return api.AppendResult{}, r.withdraw(s)
	}
}

// withdraw takes back a submission whose context has ended, and returns the error for its caller. The caller stops
// accounting for the batch's memory, so the batch must not go on waiting behind a round that is stuck.
func (r *relay) withdraw(s *submission) error {
	r.log.outboxes.remove(r, s)
	if before := s.state.Swap(withdrawn); before == sent {
		return errInDoubt(s.ctx.Err())
	}
	if _, err := r.log.route.FindLeader(r.tp); err != nil {
		return err
	}
	return api.Errorf(api.CodeLeaderNotAvailable,
		"the records were not stored, because the request ended before the leader of %s/%d accepted them",
		r.tp.Topic, r.tp.Partition)
}

func (o *outboxes) remove(r *relay, s *submission) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(r.waiting, s); i >= 0 {
		r.waiting = slices.Delete(r.waiting, i, i+1)
	}
}

// claim marks the submissions of a round as sent, before an attempt. It fails if one was withdrawn, because its caller
// may have been told that it is not stored.
func claim(round []*relayBatch) bool {
	for _, b := range round {
		for _, s := range b.parts {
			if claimed := s.state.CompareAndSwap(unsent, sent); !claimed {
				unclaim(round)
				return false
			}
		}
	}
	return true
}

// unclaim undoes claim for batches that are certainly not stored.
func unclaim(round []*relayBatch) {
	for _, b := range round {
		for _, s := range b.parts {
			s.state.CompareAndSwap(sent, unsent)
		}
	}
}

// awaited reports whether any caller still waits for a round.
func awaited(round []*relayBatch) bool {
	for _, b := range round {
		for _, s := range b.parts {
			if s.state.Load() != withdrawn {
				return true
			}
		}
	}
	return false
}

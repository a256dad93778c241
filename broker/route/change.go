package route

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// SyncMethod asks a broker to bring its metadata up to date, and to hand the settings to its replicas. The answer says
// whether it could.
var SyncMethod = calls.Method[struct{}, bool]{Number: peercall.MetadataSync, Request: calls.Nothing,
	Response: calls.Bool}

// othersWait bounds how long a change waits for other brokers.
const othersWait = 2 * time.Second

// Change makes a client's change of the metadata, and waits until the other brokers know of it. The client's next call
// may go to any broker, and by the metadata of before that broker could filter out a message, or append it to a topic
// that was deleted. A broker that does not answer in time is no error: the change is made, and that broker learns of it
// from the metadata's log.
func (r *Router) Change(ctx context.Context, cmd metadata.Command) error {
	if _, err := r.Metadata.Propose(ctx, cmd); err != nil {
		return r.Error(err, nil)
	}
	r.awaitAll(ctx)
	return nil
}

// A Plan checks a request against the metadata, and makes its command. nil: there is nothing to propose.
type Plan func(*metadata.State) (metadata.Command, error)

// ChangeBy is ChangeWith for a plan that needs all fields of the State filled, which takes O(n).
func (r *Router) ChangeBy(ctx context.Context, plan Plan) error {
	return r.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) { return plan(s.Complete()) })
}

// ChangeWith is Change with what plan makes of the result of UpToDate. It begins anew if the command was skipped for
// its metadata.Fingerprint.
func (r *Router) ChangeWith(ctx context.Context, plan Plan) error {
	res, err := r.proposeInTurn(ctx, plan)
	if err == nil && res.Index > 0 {
		r.awaitAll(ctx)
	}
	return r.Error(err, nil)
}

// proposeInTurn tries until a command is not skipped. Changes that ask for the same all succeed at their second
// attempt. Those that fail then, too, go on one after the other. Otherwise only one would succeed in each round, and n
// of them would write n*n/2 entries to the metadata's log.
func (r *Router) proposeInTurn(ctx context.Context, plan Plan) (metadata.Result, error) {
	for attempt := 1; ; attempt++ {
		if attempt == 3 {
			if !r.awaitTurn(ctx) {
				return metadata.Result{}, api.Errorf(api.CodeControllerNotAvailable,
					"the change conflicted with concurrent changes: try again")
			}
			defer func() { <-r.changing }()
		}
		s, err := r.UpToDate(ctx)
		if err != nil {
			return metadata.Result{}, err
		}
		cmd, err := plan(s)
		if err != nil || cmd == nil {
			return metadata.Result{}, err
		}
		if res, err := r.Metadata.Propose(ctx, cmd); err != nil || res.Skipped == 0 {
			return res, err
		}
	}
}

func (r *Router) awaitTurn(ctx context.Context) bool {
	select {
	case r.changing <- struct{}{}:
		return true
	case <-time.After(currentWait):
	case <-ctx.Done():
	}
	return false
}

// awaitAll waits until all brokers know of what is committed, but not for long.
func (r *Router) awaitAll(ctx context.Context) {
	wait := cmp.Or(r.SyncWait, othersWait)
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2) // the client is to hear that its change is made
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, _ = r.allSyncs.Do(ctx)
}

// syncAll calls SyncMethod at all brokers that are there, this one included.
func (r *Router) syncAll(ctx context.Context) (struct{}, error) {
	var wg sync.WaitGroup
	for id := range r.Metadata.Latest().Brokers {
		if !r.Serves(id) {
			continue
		}
		wg.Go(func() {
			knows, err := r.syncAt(ctx, id)
			if !knows {
				r.Logger.Info("a broker may not have applied a metadata change yet", "broker", id, "error", err)
			}
		})
	}
	wg.Wait()
	return struct{}{}, nil
}

// syncAt repeats the call once if its connection was lost, because the broker may still serve clients.
func (r *Router) syncAt(ctx context.Context, id api.BrokerID) (bool, error) {
	knows, err := SyncMethod.Call(ctx, r.Peers, metadata.ServerAddress(id), struct{}{})
	if errors.Is(err, transport.ErrConnLost) {
		return SyncMethod.Call(ctx, r.Peers, metadata.ServerAddress(id), struct{}{})
	}
	return knows, err
}

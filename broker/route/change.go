package route

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// SyncMethod asks a broker to bring its metadata up to date, and to hand the settings to its replicas. The answer says
// whether it could.
var SyncMethod = calls.Method[struct{}, bool]{Number: 0x0213, Request: calls.Nothing, Response: calls.Bool}

// othersWait bounds how long a change waits for other brokers.
const othersWait = 2 * time.Second

// Change makes a client's change of the metadata, and waits until the other brokers know of it. The client's next call
// may go to any broker, and by the metadata of before that broker could filter out a message, or append it to a topic
// that was deleted. A broker that does not answer in time is no error: the change is made, and that broker learns of it
// from the metadata's log.
func (r *Router) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	res, err := r.Metadata.Propose(ctx, cmd)
	if err != nil || res.Skipped > 0 {
		return res, r.Error(err, nil)
	}
	wait := othersWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2) // the client is to hear that its change is made
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, _ = r.allSyncs.Do(ctx)
	return res, nil
}

// syncAll calls SyncMethod at all brokers that are there, this one included.
func (r *Router) syncAll(ctx context.Context) (struct{}, error) {
	var wg sync.WaitGroup
	for id := range r.Metadata.State().Brokers {
		if !r.Alive(id) {
			continue
		}
		wg.Go(func() {
			if knows, err := SyncMethod.Call(ctx, r.Peers, metadata.ServerAddress(id), struct{}{}); !knows {
				r.Logger.Info("a broker may not know yet of a change of the metadata", "broker", id, "error", err)
			}
		})
	}
	wg.Wait()
	return struct{}{}, nil
}

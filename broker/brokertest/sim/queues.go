package sim

import (
	"context"
	"math/rand/v2"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// startWorking sends messages to a queue, and starts workers.
func (w *workload) startWorking(rng *rand.Rand) error {
	w.working = &working.Work{
		Rec: w.rec, Client: w.client, NewClient: func() (*client.Client, error) { return w.newClient() },
		Produced: w.produced, Kind: w.queue, Extra: w.extra,
		Note: w.note, Calm: w.calm.Load, Settings: map[string]string{"segment.bytes": "65536"}, Rand: rng,
		Rest: func() error {
			if w.calm.Load() { // no more messages once the faults are over
				return errCalm
			}
			return w.rest(2)
		},
	}
	return w.working.Start(w.ctx, &w.wg)
}

// readJobs reads the queue's log and its dead letters.
func (r *run) readJobs(ctx context.Context, c *client.Client) error {
	return r.work.working.ReadBack(ctx, c, func(ctx context.Context, p history.Partition) (history.Final, error) {
		return r.readNow(ctx, c, p)
	})
}

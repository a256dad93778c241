package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// sweptWithin is how long idle leaders need to upload their last segments and to delete all garbage.
const sweptWithin = 10 * time.Second

// tiers is the object store of a plan with Tiering or Iceberg. With Tiering, all workloads run on tiered topics, so
// their own checks cover both tiers.
type tiers struct {
	store *objectstore.Memory
	// objects has the full names of the objects and pages at the end, by their relative names.
	objects map[string]string
	listed  map[string]bool // relative names in any replica's catalog
}

func withTiering(p Plan) Plan {
	p.Tiering, p.Copies, p.Jobs, p.Subscriptions, p.Queue = true, true, true, true, working.Ordered
	p.Absent = keyedWork | appendWork | groupWork
	p.MustCheck = []string{"replayed records", "archived records", "seeks"}
	return p
}

// startTiering tiers every topic, makes the store unreliable, and replays the events again and again.
func (r *run) startTiering() error {
	if !r.plan.Tiering {
		return nil
	}
	w := r.work
	for _, t := range r.c.Nodes[0].Up().Metadata(nil).Topics {
		if t.Internal {
			continue
		}
		_, err := w.client.Admin().AlterTopic(w.ctx, t.Name,
			map[string]string{"remote.storage.enable": "true", "local.retention.ms": "100", "segment.ms": "300"}, nil)
		if err != nil {
			return err
		}
	}
	w.wg.Go(func() { r.failStore(0.1) })
	w.wg.Go(func() {
		for n := 0; w.idle(200*milli) == nil && !w.calm.Load(); n++ {
			if err := r.replay(n); errors.Is(err, client.CodeOffsetOutOfRange) {
				r.problem("replay: %v", err)
			}
		}
	})
	return nil
}

// failStore injects faults and outages until the healing begins. share is the probability of each kind of failure.
func (r *run) failStore(share float64) {
	store, rng := r.tiers.store, rand.New(rand.NewPCG(r.plan.Seed, 41))
	store.SetFaults(objectstore.Faults{Unavailable: share, Delay: 0.2, Truncate: share, LoseResponse: share,
		DelayMax: 100 * milli})
	for r.work.idle(500*milli) == nil && !r.work.calm.Load() {
		store.SetDown(rng.IntN(5) == 0)
	}
	store.SetDown(false)
	store.SetFaults(objectstore.Faults{})
}

// replay reads the events from offset 0 for a while, from leaders or followers. The checker compares the polls with
// the final log.
func (r *run) replay(n int) error {
	w := r.work
	k, err := w.client.NewConsumer(client.WithRack(rackOf(api.BrokerID(n % 4))))
	if err != nil {
		return err
	}
	defer func() { _ = k.Close() }()
	for p := range int32(eventsPartitions) {
		err = errors.Join(err, k.Assign(client.Assignment{Topic: eventsTopic, Partition: p, Start: client.AtOffset(0)}))
	}
	ctx, cancel := context.WithTimeout(w.ctx, 2*time.Second)
	defer cancel()
	for err == nil {
		var records []*client.Record
		start := w.rec.Now()
		if records, err = k.Poll(ctx); err == nil {
			w.polled("", start, records, func(client.TopicPartition) string { return fmt.Sprint("replay-", n) })
			r.checked("replayed records", len(records))
		}
	}
	return err
}

// swept gives the leaders time to empty their backlogs and delete garbage. The workload has stopped.
func (r *run) swept() error {
	if !r.plan.Tiering {
		return nil
	}
	return sleep(context.Background(), sweptWithin)
}

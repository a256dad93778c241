package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
)

// restoresMax is how many of a run's backups are restored.
const restoresMax = 3

var inputs = client.TopicPartition{Topic: copying.Inputs}

// backups takes and deletes backups while transactions copy a topic, on a store that fails. Afterwards it restores
// some into new clusters, whose brokers lose their power meanwhile.
type backups struct {
	store *objectstore.Memory
	done  chan struct{}
	taken []takenBackup // the operator's goroutine owns it until done
}

type takenBackup struct {
	id      string
	copied  int64       // the copiers' committed offset before the backup began
	schemas map[any]any // the same for schemaWork.kept
	stream  map[streamRecord]streams.PutResult
}

func withBackups(p Plan) Plan {
	p.Backups, p.Copies, p.Absent, p.MustCheck = true, true, allWork, []string{"restored copies", "restored registries"}
	p.Pace, p.Schemas = 40*milli, true
	p.Pulsar, p.MustCheck = true, append(p.MustCheck, "restored cursors")
	p.Relay, p.MustCheck = true, append(p.MustCheck, "restored Pulsar transactions")
	p.MQTT, p.MustCheck = true, append(p.MustCheck, "restored sessions")
	return p
}

func newBackups(p Plan) *backups {
	if !p.Backups {
		return nil
	}
	b := &backups{store: objectstore.NewMemory(p.Seed), done: make(chan struct{})}
	b.store.SetFaults(objectstore.Faults{Unavailable: 0.08, Delay: 0.3, Truncate: 0.08, LoseResponse: 0.1,
		DelayMax: 30 * milli})
	return b
}

func copiedBy(ctx context.Context, c *client.Client) (int64, error) {
	offsets, err := c.Admin().FetchOffsets(ctx, copying.Group, inputs)
	return max(offsets[inputs].Offset, 0), err
}

func (r *run) startBackups() error {
	b, w := r.backups, r.work
	if b == nil {
		return nil
	}
	w.wg.Go(func() {
		defer close(b.done)
		for round := 0; (!w.calm.Load() || len(b.taken) == 0) && sleep(w.ctx, 50*milli) == nil; round++ {
			if up := r.c.Nodes[round%r.plan.Founders].Up(); up != nil {
				if err := r.takeBackup(inspect.Of(up).Backups, round%4 == 1); err != nil {
					r.logf("backup: %v", err)
				}
			}
		}
	})
	return nil
}

func (r *run) takeBackup(e *backup.Engine, deleteOldest bool) error {
	b, ctx := r.backups, r.work.ctx
	copied, _ := copiedBy(ctx, r.work.client)
	schemas := r.keptSchemas()
	stream := r.streams.outcomes()
	info, err := e.Create(ctx, backup.CreateOptions{})
	if err != nil {
		return err
	}
	r.logf("backup %s, with a pause of %v", info.ID, info.Pause)
	if b.taken = append(b.taken, takenBackup{info.ID, copied, schemas, stream}); !deleteOldest || len(b.taken) < 2 {
		return nil
	}
	oldest := b.taken[0]
	b.taken = b.taken[1:]
	return e.Delete(ctx, oldest.id)
}

func (r *run) awaitBackups() error {
	if r.backups == nil {
		return nil
	}
	select {
	case <-r.backups.done:
		return nil
	case <-time.After(healthyWithin):
		return errors.New("no backup succeeds")
	}
}

// checkBackups verifies all listed backups, including those whose creation or deletion reported an error.
func (r *run) checkBackups() error {
	b, ctx := r.backups, context.Background()
	if b == nil {
		return nil
	}
	listed, err := backup.List(ctx, b.store)
	if err != nil {
		return err
	}
	for _, info := range listed {
		if _, err := backup.Verify(ctx, b.store, info.ID); err != nil {
			return err
		}
	}
	r.checked("backups", len(listed))
	rng := rand.New(rand.NewPCG(r.plan.Seed, 20))
	for _, i := range rng.Perm(len(b.taken))[:min(restoresMax, len(b.taken))] {
		if err := r.restore(b.taken[i], fork(rng)); err != nil {
			return fmt.Errorf("restoring %s: %w", b.taken[i].id, err)
		}
	}
	return nil
}

func (r *run) restore(taken takenBackup, rng *rand.Rand) error {
	size := 1 + rng.IntN(4)
	c := NewCluster(fork(rng), size, size, r.c.Log.Named("restored"))
	c.Tune = func(cfg *broker.Config) { cfg.Seams.ObjectStore, cfg.RestoreFrom = r.backups.store, taken.id }
	defer func() {
		for _, n := range c.Nodes {
			n.Kill(true)
		}
		c.endings.Wait()
	}()
	for _, n := range c.Nodes {
		r.slow(n, 0)
	}
	for range 6 {
		r.startAll(c.Nodes...)
		time.Sleep(time.Duration(rng.Int64N(int64(700 * milli))))
		c.Nodes[rng.IntN(size)].Kill(true)
	}
	r.startAll(c.Nodes...)
	for _, n := range c.Nodes {
		if err := n.Await(readyWithin); err != nil {
			return err
		}
	}
	reader, err := c.Client("10.0.1.1")
	if err != nil {
		return err
	}
	defer reader.Close()
	return errors.Join(r.checkRestored(reader, taken), r.checkRestoredSchemas(c.Nodes[0].Up(), taken),
		r.checkRestoredPulsar(c.Nodes[0].Up()), r.checkRestoredMQTT(c.Nodes[0].Up()),
		r.checkRestoredStream(c.Nodes[0].Up(), taken), r.checkRestoredRelay(c.Nodes[0].Up()))
}

// checkRestored requires that each partition has one copy of exactly the inputs below the committed offset.
func (r *run) checkRestored(c *client.Client, taken takenBackup) error {
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	sources, err := committedWords(ctx, c, inputs)
	if err != nil {
		return err
	}
	copied, err := copiedBy(ctx, c)
	if err != nil || copied < taken.copied || copied > int64(len(sources)) {
		return fmt.Errorf("the group is at %d of %d inputs, and was at %d: %v", copied, len(sources), taken.copied, err)
	}
	for _, tp := range copying.Partitions() {
		copies, err := committedWords(ctx, c, tp)
		if err != nil || !slices.Equal(copies, sources[:copied]) {
			return fmt.Errorf("%s has %d copies of %d inputs, or other ones: %v", tp, len(copies), copied, err)
		}
		r.checked("restored copies", len(copies))
	}
	return nil
}

// committedWords returns the first word of each committed record. It ends the partition with an empty record, which an
// open transaction would hide.
func committedWords(ctx context.Context, c *client.Client, tp client.TopicPartition) (words []string, err error) {
	p, err := c.NewProducer(client.WithPartitioner(client.Manual()))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.Produce(ctx, &client.Record{Topic: tp.Topic, Partition: tp.Partition}),
		p.Close(ctx)); err != nil {
		return nil, err
	}
	k, err := c.NewConsumer(client.WithReadCommitted())
	if err != nil {
		return nil, err
	}
	defer k.Close()
	err = k.Assign(client.Assignment{Topic: tp.Topic, Partition: tp.Partition, Start: client.AtOffset(0)})
	for err == nil || client.IsRetriable(err) && ctx.Err() == nil {
		records, pollErr := k.Poll(ctx)
		for _, rec := range records {
			if len(rec.Value) == 0 {
				return words, nil
			}
			words = append(words, strings.Fields(string(rec.Value))[0])
		}
		err = pollErr
	}
	return nil, err
}

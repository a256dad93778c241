package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
)

const (
	kafkaPort  = 9092
	mirrorLink = "from-source"
)

// mirrors is a second cluster, 80 ms away, that mirrors plain, transactional and compacted topics. Its brokers and the
// link fail while the plan's faults strike the source. The rules:
//
//   - No partition stops, and none accepts a producer's batch.
//   - A mirror is always a prefix of its source: every batch that any replica ever shows is in the source's final log.
//   - In the end, every replica has the source's offsets and digest, or the same committed table if it is compacted.
type mirrors struct {
	c    *Cluster
	seen map[mirroredBatch]bool // the watching goroutine owns it until the workload has stopped

	promoted []*promoted
}

type mirroredBatch struct {
	tp   api.TopicPartition
	base record.Offset
	crc  uint32
}

func withMirrors(p Plan) Plan {
	p.Mirrors, p.Copies, p.Table, p.Absent, p.Pace = true, true, true, allWork, 25*milli
	p.MustCheck = []string{"mirrored batches", "mirrored keys", "refused writes"}
	return p
}

func mirroredPartitions() []api.TopicPartition {
	all := []api.TopicPartition{{Topic: tableTopic}}
	for p := range int32(eventsPartitions) {
		all = append(all, api.TopicPartition{Topic: eventsTopic, Partition: p})
	}
	for _, tp := range copying.Partitions() {
		all = append(all, api.TopicPartition{Topic: tp.Topic, Partition: tp.Partition})
	}
	return all
}

// connectMirrors lets a broker be both the source and the target of mirrors.
func (r *run) connectMirrors(n *Node, cfg *broker.Config) {
	cfg.Seams.MirrorDial = r.c.Net.processOn(n.IP).dial
	addr := n.addr(kafkaPort)
	if ln, err := r.c.Net.Listen(addr); err != nil {
		r.problem("%v", err)
	} else {
		cfg.KafkaAddr, cfg.Seams.KafkaListener = addr, ln
	}
}

func (r *run) startMirrors() error {
	if !r.plan.Mirrors && !r.plan.Promotions {
		return nil
	}
	rng := rand.New(rand.NewPCG(r.plan.Seed, 42))
	c := NewCluster(fork(rng), 3, 3, r.c.Log.Named("mirror"))
	c.Net, r.mirrors = r.c.Net, &mirrors{c: c, seen: map[mirroredBatch]bool{}}
	c.Tune = func(cfg *broker.Config) {
		compactOften(cfg)
		r.connectMirrors(c.Nodes[cfg.ID-1], cfg)
	}
	for _, n := range c.Nodes {
		n.IP = fmt.Sprint("10.0.200.", n.ID)
		r.slow(n, 0)
	}
	r.setMirrorLink(false)
	r.startAll(c.Nodes...)
	for _, n := range c.Nodes {
		if err := n.Await(readyWithin); err != nil {
			return err
		}
	}
	if r.plan.Mirrors {
		if err := r.createMirrorLink(mirrorLink, mirroredPartitions()...); err != nil {
			return err
		}
		r.work.wg.Go(r.watchMirrors)
	}
	if r.plan.Promotions {
		if err := r.startPromotions(rng); err != nil {
			return err
		}
	}
	r.work.wg.Go(func() { r.failMirrors(rng) })
	return nil
}

func (r *run) createMirrorLink(name string, partitions ...api.TopicPartition) error {
	req := mirror.CreateRequest{Name: name}
	var topics []string
	for _, tp := range partitions {
		topics = append(topics, tp.Topic)
	}
	req.Topics = strings.Join(topics, "|")
	for _, n := range r.c.Members() {
		req.Source.Brokers = append(req.Source.Brokers, n.addr(kafkaPort))
	}
	return r.eventually(readyWithin, func(ctx context.Context) error {
		_, err := r.mirrors.c.Nodes[0].Up().CreateMirror(ctx, req)
		return err
	})
}

func (r *run) setMirrorLink(cut bool) {
	for _, a := range r.mirrors.c.Nodes {
		for _, b := range r.c.Nodes {
			set := func(l *linkState) { l.cut, l.delay = cut, 40*milli }
			r.c.Net.Change(a.IP, b.IP, set)
			r.c.Net.Change(b.IP, a.IP, set)
		}
	}
}

func (r *run) failMirrors(rng *rand.Rand) {
	nodes, gapMs := r.mirrors.c.Nodes, 1000
	if r.plan.Promotions {
		gapMs = 6000 // a switchover takes seconds, and some must get through
	}
	for round := 0; r.work.idle(time.Duration(1000+rng.IntN(gapMs))*milli) == nil && r.faulting.Err() == nil; round++ {
		if n := nodes[rng.IntN(len(nodes))]; round%3 == 1 {
			r.logf("the mirror's link is cut")
			r.setMirrorLink(true)
		} else {
			r.logf("broker %d of the mirror is killed", n.ID)
			n.Kill(round%3 == 2)
		}
		r.pause(time.Duration(rng.IntN(1500)) * milli)
		r.setMirrorLink(false)
		r.startAll(nodes...)
	}
}

// replicasOf returns the open replicas of a partition.
func (c *Cluster) replicasOf(tp api.TopicPartition) (open []*partition.Replica) {
	for _, n := range c.Nodes {
		if b := n.Up(); b != nil {
			for _, h := range inspect.Of(b).Route.Replicas().All() {
				if replica := h.Open(); replica != nil && h.TP == tp {
					open = append(open, replica)
				}
			}
		}
	}
	return open
}

func (r *run) watchMirrors() {
	m, read := r.mirrors, map[*partition.Replica]record.Offset{}
	for r.work.idle(100*milli) == nil {
		for _, tp := range mirroredPartitions() {
			for _, replica := range m.c.replicasOf(tp) {
				_, err := replica.Append(r.work.ctx, partition.AppendRequest{Batch: recordtest.Batch(1, 8)})
				if err == nil {
					r.problem("the mirror of %v has accepted a producer's batch", tp)
				} else if errors.Is(err, partition.ErrReadOnly) {
					r.checked("refused writes", 1)
				}
				if tp.Topic != tableTopic { // a read fails if the broker is killed
					read[replica], _ = noteBatches(m.seen, tp, replica, read[replica])
				}
			}
		}
	}
}

// noteBatches adds a replica's batches from an offset on, and returns where to continue.
func noteBatches(
	to map[mirroredBatch]bool, tp api.TopicPartition, replica *partition.Replica, from record.Offset,
) (record.Offset, error) {
	return eachBatch(replica, from, record.ReadUncommitted, func(batch []byte) error {
		h, err := record.ValidateStored(batch)
		to[mirroredBatch{tp, h.BaseOffset, h.CRC}] = true
		return err
	})
}

func eachBatch(
	replica *partition.Replica, from record.Offset, isolation record.Isolation, visit func([]byte) error,
) (record.Offset, error) {
	for {
		res, err := replica.ReadLocal(context.Background(),
			partition.ReadRequest{Offset: from, MaxBytes: 64 << 10, Isolation: isolation})
		if err == nil && isolation == record.ReadCommitted {
			res.Batches, err = record.Visible(res.Batches, res.Aborted)
		}
		for _, batch := range res.Batches {
			err = errors.Join(err, visit(batch))
		}
		if err != nil || res.Next == from {
			return from, err
		}
		from = res.Next
	}
}

// committedTable returns the newest committed value of each key.
func committedTable(replica *partition.Replica) (map[string]string, error) {
	values := map[string]string{}
	_, err := eachBatch(replica, 0, record.ReadCommitted, func(batch []byte) error {
		return record.Walk(batch, decodeLimit, func(x *record.Record) error {
			if values[string(x.Key)] = string(x.Value); x.Value == nil {
				delete(values, string(x.Key))
			}
			return nil
		})
	})
	return values, err
}

func (r *run) checkMirrors() error {
	if !r.plan.Mirrors {
		return nil
	}
	final := map[mirroredBatch]bool{}
	for _, tp := range mirroredPartitions() {
		if err := r.eventually(healthyWithin, func(context.Context) error { return r.checkMirror(tp, final) }); err != nil {
			return fmt.Errorf("%v: %w", tp, err)
		}
	}
	for b := range r.mirrors.seen {
		if !final[b] {
			return fmt.Errorf("the mirror has shown %+v, which the source does not have", b)
		}
	}
	r.checked("mirrored batches", len(r.mirrors.seen))
	return nil
}

// checkMirror compares the replicas of a mirror with the source, and adds the source's batches to final.
func (r *run) checkMirror(tp api.TopicPartition, final map[mirroredBatch]bool) error {
	sources, copies := r.c.replicasOf(tp), r.mirrors.c.replicasOf(tp)
	if len(sources) == 0 || len(copies) != len(r.mirrors.c.Nodes) {
		return fmt.Errorf("the source has %d replicas and the mirror %d", len(sources), len(copies))
	}
	source := sources[0]
	for _, mirror := range copies {
		if s := mirror.MirrorState(); s.Stopped != "" || mirror.Offsets() != source.Offsets() {
			return fmt.Errorf("the source has %+v and the mirror %+v, %+v", source.Offsets(), mirror.Offsets(), s)
		}
		if tp.Topic == tableTopic {
			if err := r.checkMirroredTable(source, mirror); err != nil {
				return err
			}
		} else if mirror.Status().Digest != source.Status().Digest {
			return errors.New("the digests differ")
		}
	}
	_, err := noteBatches(final, tp, source, 0)
	return err
}

// checkMirroredTable requires the source's value for each of its keys. The mirror may have more keys, since the source
// removes tombstones at once.
func (r *run) checkMirroredTable(source, mirror *partition.Replica) error {
	want, err := committedTable(source)
	got, mirrorErr := committedTable(mirror)
	maps.DeleteFunc(got, func(key, _ string) bool { _, exists := want[key]; return !exists })
	if err := errors.Join(err, mirrorErr); err != nil || !maps.Equal(got, want) {
		return fmt.Errorf("the mirror has %.20q, and the source %.20q: %v", got, want, err)
	}
	r.checked("mirrored keys", len(want))
	return nil
}

func (m *mirrors) stop() {
	if m == nil {
		return
	}
	for _, n := range m.c.Nodes {
		n.Kill(false)
	}
	m.c.endings.Wait()
}

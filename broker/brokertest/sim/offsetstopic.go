package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

const watchedGroups = 6

// offsetsWork commits offsets and deletes groups, while a reader follows __consumer_offsets from leader to leader.
type offsetsWork struct {
	follower offsetsReader
	// seen has each record that any reader has got, to show that an offset keeps its meaning.
	seen map[offsetsPosition]string
	stop context.CancelFunc
	done chan struct{} // closed when the fields above belong to the run's goroutine again
}

type offsetsPosition struct {
	partition int32
	offset    record.Offset
}

// offsetsReader keeps the latest offset of each group, as a monitoring tool does.
type offsetsReader struct {
	next      map[int32]record.Offset
	committed map[kmsg.OffsetCommitKey]int64
}

func newOffsetsReader() offsetsReader {
	return offsetsReader{map[int32]record.Offset{}, map[kmsg.OffsetCommitKey]int64{}}
}

func offsetsTopicFaults() Plan {
	p := scenario("offsets-topic", fast,
		Step{At: 500 * milli, Fault: "kill", Victim: "coordinator", For: 300 * milli},
		Step{At: 2000 * milli, Fault: "isolate-peers", Victim: "coordinator", For: 1500 * milli},
		Step{At: 4500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 6500 * milli, Fault: "wipe", Victim: "coordinator", For: 100 * milli})
	p.OffsetsTopic, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"followed commits", "followed tombstones"}
	return p
}

func watchedGroup(i int) string { return fmt.Sprint("watched", i) }

func (r *run) startOffsetsTopic() error {
	if !r.plan.OffsetsTopic {
		return nil
	}
	ctx, stop := context.WithCancel(r.work.ctx)
	w, rng := &r.offsets, rand.New(rand.NewPCG(r.plan.Seed, 0x6f74))
	*w = offsetsWork{newOffsetsReader(), map[offsetsPosition]string{}, stop, make(chan struct{})}
	r.work.wg.Go(func() {
		defer close(w.done)
		for n := int64(0); sleep(ctx, 15*milli) == nil; n++ {
			err := r.changeWatchedGroup(ctx, rng, n)
			if err == nil && rng.IntN(3) == 0 {
				err = r.readOffsetsTopic(ctx, w.follower)
			}
			if err != nil {
				r.work.note("offsets topic", err)
			}
		}
	})
	return nil
}

func (r *run) changeWatchedGroup(ctx context.Context, rng *rand.Rand, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, 500*milli)
	defer cancel()
	admin, group, tps := r.work.client.Admin(), watchedGroup(rng.IntN(watchedGroups)), grouped()
	if rng.IntN(6) == 0 {
		return admin.DeleteGroup(ctx, group)
	}
	return admin.CommitOffsets(ctx, group,
		map[client.TopicPartition]client.Commit{tps[rng.IntN(len(tps))]: {Offset: offset}})
}

// readOffsetsTopic reads each partition to its end, from whichever broker claims to lead it.
func (r *run) readOffsetsTopic(ctx context.Context, reader offsetsReader) error {
	ctx, cancel := context.WithTimeout(ctx, second)
	defer cancel()
	b, err := r.streamBroker(0)
	if err != nil {
		return err
	}
	for _, p := range b.Metadata([]string{offsetstopic.Name}).Topics[0].Partitions {
		var failed error
		for i := range r.c.Members() {
			failed = r.readOffsetsPartition(ctx, reader, i, p.Partition)
			if failed == nil {
				break
			}
		}
		err = errors.Join(err, failed)
	}
	return err
}

func (r *run) readOffsetsPartition(ctx context.Context, reader offsetsReader, broker int, partition int32) error {
	b, err := r.streamBroker(broker)
	if err != nil {
		return err
	}
	for {
		asked := offsetstopic.FetchPartition{Partition: partition, Offset: reader.next[partition], MaxBytes: 500}
		results, err := ops.Invoke(ctx, b, offsetstopic.OpFetch, offsetstopic.Operations.FetchOffsetsTopic,
			offsetstopic.FetchRequest{Ref: offsetstopic.Ref{Topic: offsetstopic.Name}, MaxBytes: 500,
				Partitions: []offsetstopic.FetchPartition{asked}})
		if err != nil {
			return err
		}
		if results[0].Err != nil || results[0].Bytes == 0 {
			return results[0].Err
		}
		for _, batch := range results[0].Batches {
			err = record.Walk(batch, len(batch), func(x *record.Record) error { return r.follow(reader, partition, x) })
			if err != nil {
				r.problem("%s/%d: %v", offsetstopic.Name, partition, err)
			}
		}
		reader.next[partition] = results[0].Next
	}
}

func (r *run) follow(reader offsetsReader, partition int32, x *record.Record) error {
	at, content := offsetsPosition{partition, x.Offset}, fmt.Sprintf("%x: %x", x.Key, x.Value)
	if earlier, known := r.offsets.seen[at]; known && earlier != content || x.Offset < reader.next[partition] {
		return fmt.Errorf("offset %d is %s and was %s; the reader is at %d", x.Offset, content, earlier,
			reader.next[partition])
	}
	r.offsets.seen[at] = content
	var key kmsg.OffsetCommitKey
	var value kmsg.OffsetCommitValue
	if isGroup := x.Key[1] == 2; isGroup {
		return nil
	}
	if err := key.ReadFrom(x.Key); err != nil {
		return err
	}
	if x.Value == nil {
		delete(reader.committed, key)
		r.checked("followed tombstones", 1)
		return nil
	}
	err := value.ReadFrom(x.Value)
	reader.committed[key] = value.Offset
	r.checked("followed commits", 1)
	return err
}

// endOffsetsTopic requires that the follower and a new reader end with the offsets that the coordinators have.
func (r *run) endOffsetsTopic() error {
	if !r.plan.OffsetsTopic {
		return nil
	}
	r.offsets.stop()
	<-r.offsets.done
	return r.eventually(groupWithin, func(ctx context.Context) error {
		want := map[kmsg.OffsetCommitKey]int64{}
		for i := range watchedGroups {
			offsets, err := r.work.client.Admin().FetchOffsets(ctx, watchedGroup(i), grouped()...)
			if err != nil {
				return err
			}
			for tp, c := range offsets {
				key := kmsg.OffsetCommitKey{Version: 1, Group: watchedGroup(i), Topic: tp.Topic, Partition: tp.Partition}
				if c.Offset >= 0 {
					want[key] = c.Offset
				}
			}
		}
		for _, reader := range []offsetsReader{r.offsets.follower, newOffsetsReader()} {
			if err := r.readOffsetsTopic(ctx, reader); err != nil || !maps.Equal(reader.committed, want) {
				return errors.Join(fmt.Errorf("a reader has %v, and the coordinators have %v", reader.committed, want), err)
			}
		}
		return nil
	})
}

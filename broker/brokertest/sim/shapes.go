package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

const (
	shapePause = 50 * time.Millisecond
	// These two bound the cost of a run: the large batches of a topic, and the size of one.
	largeBatchesMax, largestBytes = 3, 1048588
)

// shaped is a topic of one partition whose records and settings are drawn from the seed. Its writer owns it until done
// is set, except for tailed, which its reader owns until the workload has stopped.
type shaped struct {
	shapeModel
	topic      string
	choices    []choices
	rng        *rand.Rand
	producers  map[record.Compression]*client.Producer
	limitBytes int  // the size of the largest batches
	restamps   bool // LogAppendTime was requested at some time
	stop, done atomic.Bool

	tailed []record.Record
	start  record.Offset // of the log that was read back
}

// startShapes starts three topics: one keeps all records, one is compacted, and one changes its cleanup policy.
func (r *run) startShapes() (err error) {
	if r.plan.Shapes == "" {
		return nil
	}
	w, rng := r.work, rand.New(rand.NewPCG(r.plan.Seed, 3))
	producers := map[record.Compression]*client.Producer{}
	for _, codec := range codecs {
		if producers[codec], err = w.producer(w.client, client.WithCompression(codec)); err != nil {
			return err
		}
	}
	r.shaped = []*shaped{
		{topic: "shapes", choices: storageChoices},
		{topic: "shapes-compacted", choices: compactionChoices, shapeModel: shapeModel{compacts: true}},
		{topic: "shapes-expiring", choices: cleanupChoices, shapeModel: shapeModel{compacts: true, expires: true}},
	}
	for _, s := range r.shaped {
		s.rng, s.producers, s.limitBytes = fork(rng), producers, largestBytes
		spec := client.TopicSpec{Name: s.topic, Partitions: 1, ReplicationFactor: 3,
			Settings: map[string]string{"segment.bytes": "65536", "segment.ms": "300", "retention.ms": "-1"}}
		if s.compacts {
			spec.Settings["cleanup.policy"] = "compact"
		}
		if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
			return fmt.Errorf("topic %s: %w", s.topic, err)
		}
		w.wg.Go(func() { r.writeShapes(s) })
		w.wg.Go(func() { r.tailShapes(s) })
	}
	return nil
}

// writeShapes repeats each shape for a while, because some faults need a whole segment of similar batches.
func (r *run) writeShapes(s *shaped) {
	defer s.done.Store(true)
	usual, large, failed := tinyShape, 0, false
	for n := 0; !s.stop.Load() && r.work.taper(shapePause, n) == nil; n++ {
		drawn := r.plan.Shapes == DrawnShapes
		if drawn && n%12 == 0 {
			r.alterShaped(s)
		}
		if drawn && (n == 0 || failed || s.rng.IntN(6) == 0) {
			usual = drawShape(s.rng)
		}
		next := usual
		if drawn && large < largeBatchesMax && s.rng.IntN(12) == 0 {
			next, large = drawLargeShape(s.rng), large+1
		}
		err := r.appendShaped(s, next.codec, next.batch(s.rng, s.limitBytes)...)
		if failed = err != nil; failed {
			r.work.note(s.topic, err)
		}
	}
}

// alterShaped draws about half of the settings again. The broker may refuse the combination.
func (r *run) alterShaped(s *shaped) {
	set := map[string]string{}
	for _, c := range s.choices {
		if s.rng.IntN(2) == 0 {
			set[c.key] = oneOf(s.rng, c.values...)
		}
	}
	s.restamps = s.restamps || set["message.timestamp.type"] == "LogAppendTime"
	ctx, cancel := context.WithTimeout(r.work.ctx, impatience)
	defer cancel()
	_, err := r.work.client.Admin().AlterTopic(ctx, s.topic, set, nil)
	r.logf("settings of %s: %v: %v", s.topic, set, err)
	if err != nil {
		r.work.note("alter "+s.topic, err)
		return
	}
	r.checked("changes of settings", 1)
	if n, err := strconv.Atoi(set["max.message.bytes"]); err == nil {
		s.limitBytes = min(n, largestBytes)
	}
}

// appendShaped writes one batch and adds it to the model.
func (r *run) appendShaped(s *shaped, codec record.Compression, batch ...*client.Record) error {
	res, err := s.producers[codec].Append(context.Background(), s.topic, 0, batch) // the delivery timeout bounds it
	list := &s.acked
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown), err == nil && res.BaseOffset < 0:
		list = &s.unknown
	case err != nil:
		if !s.mayRefuse(batch, err) {
			r.problem("%s refused a valid batch that begins with %s: %v", s.topic, describe(plain(batch[0])), err)
		}
		return err
	}
	for _, rec := range batch {
		*list = append(*list, written{plain(rec), s.restamps})
	}
	return err
}

// mayRefuse returns false if an error blames a batch that is valid under all settings of the topic.
func (s *shaped) mayRefuse(batch []*client.Record, err error) bool {
	switch client.CodeOf(err) {
	case client.CodeMessageTooLarge:
		return batchBytes(batch...) > 900 // the lowest limit, less what a codec may add
	case client.CodeInvalidRecord:
		return s.compacts && slices.ContainsFunc(batch, func(r *client.Record) bool { return r.Key == nil })
	}
	return true
}

// tailShapes reads records as they arrive, before compaction or retention removes them.
func (r *run) tailShapes(s *shaped) {
	k, err := r.work.client.NewConsumer(client.WithReset(client.Earliest()))
	if err == nil {
		defer k.Close()
		err = k.Assign(client.Assignment{Topic: s.topic, Start: client.Earliest()})
	}
	if err != nil {
		r.problem("reading %s: %v", s.topic, err)
		return
	}
	for r.work.ctx.Err() == nil {
		records, err := k.Poll(r.work.ctx)
		if err != nil && r.work.idle(shapePause) == nil {
			r.work.note("tail of "+s.topic, err)
		}
		for _, rec := range records {
			s.tailed = append(s.tailed, plain(rec))
		}
	}
}

// endShapes stops the writers and retention. It then appends a record that stays, so that readers can find the end.
func (r *run) endShapes() error {
	for _, s := range r.shaped {
		s.stop.Store(true)
	}
	for _, s := range r.shaped {
		err := r.eventually(groupWithin, func(ctx context.Context) error {
			if !s.done.Load() {
				return errors.New("an append has not returned")
			}
			keep := map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}
			if _, err := r.work.client.Admin().AlterTopic(ctx, s.topic, keep, nil); err != nil {
				return err
			}
			if s.expires {
				_ = sleep(ctx, time.Second) // for a trim that was proposed before
			}
			return r.appendShaped(s, record.None, &client.Record{Key: []byte("end"), Value: []byte("end")})
		})
		if err != nil {
			return fmt.Errorf("%s: %w", s.topic, err)
		}
	}
	return nil
}

// last is the offset of the record of endShapes.
func (s *shaped) last() record.Offset { return s.acked[len(s.acked)-1].Offset }

// readShaped reads the whole topic, in fetches that are smaller than many of its batches.
func (r *run) readShaped(ctx context.Context, c *client.Client, s *shaped) error {
	tp := client.TopicPartition{Topic: s.topic}
	start := c.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Earliest()})[tp]
	if start.Err != nil {
		return start.Err
	}
	k, err := c.NewConsumer(client.WithPartitionBytes(1 << 10))
	if err != nil {
		return err
	}
	defer k.Close()
	if err := k.Assign(client.Assignment{Topic: s.topic, Start: client.AtOffset(start.Offset)}); err != nil {
		return err
	}
	var all []record.Record
	for len(all) == 0 || all[len(all)-1].Offset < s.last() {
		records, err := k.Poll(ctx)
		if err != nil {
			return err
		}
		for _, rec := range records {
			all = append(all, plain(rec))
		}
	}
	s.start = record.Offset(start.Offset)
	r.checked("shaped records", len(s.acked))
	r.checked("shaped records removed", max(len(s.acked)-len(all), 0))
	return errors.Join(s.checkRead(s.tailed), s.checkLog(s.start, all))
}

// shapedFilesOf compares the files of a stopped broker with the models.
func (r *run) shapedFilesOf(n *Node) error {
	return r.eachLog(n, func(p history.Partition, dir string) error {
		i := slices.IndexFunc(r.shaped, func(s *shaped) bool { return s.topic == p.Topic })
		if i < 0 {
			return nil
		}
		s := r.shaped[i]
		records, err := storedRecords(n, dir, s.start, s.last()+1)
		if err != nil {
			return err
		}
		return errors.Join(s.checkLog(s.start, records), s.checkNewest(records))
	})
}

package partition

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestBacklogAgeSkipsTransactionMarkers(t *testing.T) {
	c := newCluster(t, 1, func(cfg *Config) { cfg.Settings.SegmentBytes = 4 << 10 })
	w := &txnWorld{cluster: c, rng: rand.New(rand.NewPCG(1, 0)), model: txnModel{producers: map[int64]*modelProducer{}}}
	for range 10 {
		w.write()
		w.write()
		for w.model.offsets().Stable < w.model.next() {
			w.end()
		}
	}
	r := c.leader().rep
	ask := func(age func(record.Offset) (time.Duration, error), offset record.Offset) time.Duration {
		d, err := age(offset)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	end := w.model.next()
	c.eventually("the last marker has an age", func() bool { return ask(r.Age, end-1) > 0 })
	for offset := range end + 1 {
		next := offset
		for next < end && w.model.entries[next].value == "" {
			next++
		}
		least, got, most := ask(r.Age, next), ask(r.BacklogAge, offset), ask(r.Age, next)
		if got < least || got > most {
			t.Errorf("the backlog from %d has the age %v, and offset %d has %v to %v", offset, got, next, least, most)
		}
	}
}

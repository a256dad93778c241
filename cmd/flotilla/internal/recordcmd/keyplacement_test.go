package recordcmd

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// stalledSampler never finishes a read.
type stalledSampler struct {
	mayRead bool
	samples int
}

func (s *stalledSampler) ExplainAccess(context.Context, client.AccessQuestion) (client.AccessExplanation, error) {
	return client.AccessExplanation{Allowed: s.mayRead}, nil
}

func (s *stalledSampler) SampleKeys(ctx context.Context, _ client.TopicDescription) replay.KeySample {
	s.samples++
	<-ctx.Done()
	return replay.KeySample{}
}

func TestKeyCheckIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		mayRead       bool
		keys, samples int
		runs, waits   time.Duration
	}{
		"may only write": {keys: 2},
		"no keys":        {mayRead: true},
		"short run":      {mayRead: true, keys: 2, samples: 1, waits: keyCheckWait},
		"long run":       {mayRead: true, keys: 2, samples: 1, runs: 2 * keyCheckWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := keyPlacement{inDoubt: true}
			p.topic.Partitions = []client.PartitionDescription{{}, {HighWatermark: 1}}
			sampler, began := &stalledSampler{mayRead: c.mayRead}, time.Now()
			start, finish := p.watch(t.Context(), sampler, io.Discard)
			for range c.keys {
				start()
			}
			time.Sleep(c.runs)
			finish()
			if waited := time.Since(began) - c.runs; waited != c.waits || sampler.samples != c.samples {
				t.Errorf("%s: waited %v for %d samples", name, waited, sampler.samples)
			}
		})
	}
}

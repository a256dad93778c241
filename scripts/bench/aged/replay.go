package main

import (
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

const (
	liveTopic = "live"
	liveFor   = 8 * time.Second
	// A slow consumer reads slowBytes from its socket, and then works for slowPause.
	slowBytes      = 64 << 10
	slowPause      = 250 * time.Millisecond
	slowPartitions = 10
	// slowStart is the time within which all slow consumers begin.
	slowStart = 2 * time.Second
)

// replay compares the latency of a live consumer without and with slow consumers of old records.
func (t *trial) replay(ctx context.Context) error {
	if err := t.create(ctx, liveTopic, 2, nil); err != nil {
		return err
	}
	alone, err := t.liveP99(ctx, 0)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	clients, running := errgroup.WithContext(running)
	var read atomic.Int64
	for i := range t.scaled(200) {
		clients.Go(func() error {
			err := t.consumeSlowly(running, i%(t.replicas/slowPartitions)*slowPartitions, &read)
			if running.Err() != nil {
				return nil
			}
			return err
		})
	}
	var beside float64
	clients.Go(func() (err error) {
		defer stop()
		beside, err = t.liveP99(running, 1)
		return err
	})
	if err := clients.Wait(); err != nil {
		return err
	}
	t.note("Slow consumers", float64(t.scaled(200)))
	t.note("They read, MB/s", float64(read.Load())/1e6/liveFor.Seconds())
	t.note("Live p99 without them, ms", alone)
	t.note("Live p99 with them, ms", beside)
	t.noteAim("Ratio", beside/alone, 2)
	return t.notePeak(0, "under load")
}

// consumeSlowly reads some partitions until it fails.
func (t *trial) consumeSlowly(ctx context.Context, first int, read *atomic.Int64) error {
	w, err := t.dial(ctx)
	if err == nil {
		err = measure.Pause(ctx, rand.N(slowStart))
	}
	for err == nil {
		err = w.send(fetchRequest(oldTopic, first, slowPartitions, rand.N(t.sealedEnd), mib))
		if err == nil {
			err = w.discardSlowly(ctx, read)
		}
	}
	return err
}

func (w *wire) discardSlowly(ctx context.Context, read *atomic.Int64) error {
	left, err := w.nextSize()
	for ; err == nil && left > 0; left -= slowBytes {
		_, err = io.CopyN(io.Discard, w.in, min(left, slowBytes))
		if err == nil {
			read.Add(min(left, slowBytes))
			err = measure.Pause(ctx, slowPause)
		}
	}
	return err
}

// liveP99 sends one record at a time to an empty partition, and measures the milliseconds until a waiting consumer has
// it.
func (t *trial) liveP99(ctx context.Context, partition int) (float64, error) {
	producer, err := t.dial(ctx)
	if err != nil {
		return 0, err
	}
	consumer, err := t.dial(ctx)
	if err != nil {
		return 0, err
	}
	var times []time.Duration
	produce := produceRequest(liveTopic, partition, 1, batchOf(0, nil, make([]byte, 1024)))
	for began := time.Now(); time.Since(began) < liveFor; {
		fetch := fetchRequest(liveTopic, partition, 1, int64(len(times)), mib)
		if err := consumer.send(fetch); err != nil {
			return 0, err
		}
		if err := measure.Pause(ctx, 4*time.Millisecond); err != nil {
			return 0, err
		}
		sent := time.Now()
		if _, err := call[kmsg.Response](producer, produce); err != nil {
			return 0, err
		}
		resp := fetch.ResponseKind().(*kmsg.FetchResponse)
		err := consumer.receive(resp)
		for err == nil && len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
			resp, err = call[*kmsg.FetchResponse](consumer, fetch)
		}
		if err != nil {
			return 0, err
		}
		times = append(times, time.Since(sent))
	}
	slices.Sort(times)
	return times[len(times)*99/100].Seconds() * 1000, nil
}

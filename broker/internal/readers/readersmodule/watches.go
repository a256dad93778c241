package readersmodule

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// watchesMax bounds the readers that one broker watches, and watchedNameMax the bytes of each one's name.
	watchesMax, watchedNameMax = 500, 1024
	// watchLasts is how long a broker watches a reader after the last request for its history.
	watchLasts = time.Hour
	// watchPauseFactor is pauseFactor for the watched readers. It is smaller, because their samples mostly wait for calls.
	watchPauseFactor = 10
	// samplesAtOnce bounds the readers that are sampled concurrently.
	samplesAtOnce = 8
)

// watches samples the readers whose history somebody has asked for, on the goroutine of run.
type watches struct {
	service *Service
	// surveyed reports whether the survey has all figures of a reader, which then needs no sample of its own.
	surveyed func(metrics.ReaderKey) bool
	last     atomic.Pointer[map[metrics.ReaderKey]metrics.ReaderSample]

	mu    sync.Mutex
	asked map[metrics.ReaderKey]time.Time
}

func (w *watches) add(key metrics.ReaderKey) {
	if key.Name == "" || len(key.Name) > watchedNameMax {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.asked == nil {
		w.asked = map[metrics.ReaderKey]time.Time{}
	}
	w.asked[key] = time.Now()
	if len(w.asked) > watchesMax {
		delete(w.asked, w.leastNeeded())
	}
}

// leastNeeded returns the oldest watch of the tenant that has most, so that no tenant displaces the others.
// It needs mu.
func (w *watches) leastNeeded() metrics.ReaderKey {
	counts := map[tenancy.Key]int{}
	for key := range w.asked {
		counts[tenancy.Of(key.Topic)]++
	}
	return slices.MinFunc(slices.Collect(maps.Keys(w.asked)), func(a, b metrics.ReaderKey) int {
		if more := counts[tenancy.Of(b.Topic)] - counts[tenancy.Of(a.Topic)]; more != 0 {
			return more
		}
		return w.asked[a].Compare(w.asked[b])
	})
}

func (w *watches) remove(key metrics.ReaderKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.asked, key)
}

// current drops the watches that have expired, and returns the others.
func (w *watches) current() []metrics.ReaderKey {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.asked, func(_ metrics.ReaderKey, at time.Time) bool { return time.Since(at) > watchLasts })
	return slices.Collect(maps.Keys(w.asked))
}

func (w *watches) run(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		samples := w.sampleAll(ctx)
		w.last.Store(&samples)
		wake.Pause(ctx, pauseSince(began, watchPauseFactor))
	}
}

func (w *watches) sampleAll(ctx context.Context) map[metrics.ReaderKey]metrics.ReaderSample {
	ctx, cancel := context.WithTimeout(ctx, 2*w.service.route.CallTimeout)
	defer cancel()
	samples := map[metrics.ReaderKey]metrics.ReaderSample{}
	var mu sync.Mutex // guards samples
	var g panics.Group
	g.SetLimit(samplesAtOnce)
	for _, key := range slices.DeleteFunc(w.current(), w.surveyed) {
		g.Go(func() error {
			sample, ok := w.sample(ctx, key)
			mu.Lock()
			defer mu.Unlock()
			if ok {
				samples[key] = sample
			}
			return nil
		})
	}
	_ = g.Wait() // the functions return no errors
	return samples
}

// sample ends the watch of a reader that does not exist.
func (w *watches) sample(ctx context.Context, key metrics.ReaderKey) (_ metrics.ReaderSample, ok bool) {
	m, family := w.service, readers.Kind(key.Kind)
	t := m.route.Metadata.Latest().Topic(key.Topic)
	if t == nil || keyOf(t, family, key.Name) != key {
		w.remove(key)
		return metrics.ReaderSample{}, false
	}
	found := m.ask(ctx, m.sourcesOf(family), module.ReaderQuery{Topic: t, Name: key.Name})
	i := slices.IndexFunc(found.Readers, func(r readers.Reader) bool { return keyOf(t, r.Kind, r.Name) == key })
	if len(found.Unavailable) > 0 {
		return metrics.ReaderSample{}, false
	}
	if i < 0 {
		w.remove(key)
		return metrics.ReaderSample{}, false
	}
	m.fillAges(ctx, t, found.Readers[i:i+1])
	r := &found.Readers[i]
	return sampleOf(r.Kind, r.Backlog, r.AgeMs, r.Rates), true
}

// Package growth adds partitions to topics that ask for it, when their throughput stays high. It runs at the
// controller, and a step has three parts:
//
//  1. One metadata command adds the partitions, and marks them as inherited and pending.
//  2. The topic's queue subscriptions and share groups, and the subscriptions of modules, are copied to them.
//  3. Another command ends the pending state.
//
// A new controller repeats parts 2 and 3. Consumer groups need neither: their coordinators derive the offsets.
package growth

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

const (
	// topicsAtOnce bounds the topics with a step in progress.
	topicsAtOnce = 8
	stepTimeout  = 10 * time.Second
	// pause is the least time between two looks at the metadata.
	pause = 50 * time.Millisecond
)

var (
	errSkewed = errors.New("most partitions are below the threshold: look for hot keys with flotilla topic load")
	errOneKey = errors.New("one key has most of the bytes")
	errNoRoom = errors.New("the cluster or the tenant is at its partition limit")
)

// Config connects an Engine to its broker. All of it is required.
type Config struct {
	// Load returns the last poll or nil, and Interval is the time between polls.
	Load     func() *load.Cluster
	Interval time.Duration
	// Grow adds partitions, unless the topic has changed.
	Grow   func(ctx context.Context, t *metadata.Topic, total int32) (bool, error)
	Queues interface {
		ListSubscribers(ctx context.Context, topic string) ([]string, error)
		InheritSubscriptions(context.Context, *metadata.Topic) error
	}
	Modules *module.Set
	Records hotspots.Reader
	// Added counts partitions.
	Added func(float64)
}

// Engine is one broker's part. It is idle unless the broker is the controller.
type Engine struct {
	route *route.Router
	cfg   Config
}

// New returns an Engine.
func New(r *route.Router, cfg Config) *Engine { return &Engine{r, cfg} }

// watched is a topic that can grow, or has pending partitions. While busy is set, a step owns the other fields.
type watched struct {
	busy    atomic.Bool
	window  window
	sampled time.Time // of the last poll in the window
	due     *verdict  // waits for a step
	ended   time.Time // of the last step
	held    string    // why it failed
}

// term is the memory of one controller.
type term struct {
	seen   *metadata.State
	topics map[string]*watched
}

// Run works until ctx ends.
func (e *Engine) Run(ctx context.Context) {
	var steps panics.WaitGroup
	defer steps.Wait()
	slots := make(chan struct{}, topicsAtOnce)
	tick := time.NewTicker(max(e.cfg.Interval/10, pause))
	defer tick.Stop()
	for t := (term{}); ; {
		var changed <-chan struct{}
		if e.route.Metadata.IsLeader() {
			changed = e.route.Metadata.Changed()
			t.follow(e.route.Metadata.Latest())
		} else {
			t = term{}
		}
		for _, name := range e.dueTopics(&t) {
			if len(slots) == cap(slots) {
				break
			}
			topic, w := t.seen.Topic(name), t.topics[name]
			slots <- struct{}{}
			w.busy.Store(true)
			steps.Go(func() {
				defer func() { w.busy.Store(false); <-slots }()
				_ = e.route.Contain("partition growth", func() { e.step(ctx, topic, w) })
			})
		}
		select {
		case <-changed:
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func pending(t *metadata.Topic) bool { return t.AwaitsSubscriptions(int32(len(t.Partitions)) - 1) }

// follow updates the watched topics. Another partition count or other settings begin a new window.
func (t *term) follow(s *metadata.State) {
	if t.topics == nil {
		t.topics = map[string]*watched{}
	}
	for before, after := range s.ChangedTopics(t.seen) {
		switch {
		case after == nil:
			delete(t.topics, before.Name)
		case api.IsRetainedTopic(after.Name),
			!pending(after) && (!after.Grows() || after.ReadOnly() || len(after.Partitions) >= after.Growth().Max):
			delete(t.topics, after.Name)
		case t.topics[after.Name] == nil, before.ID != after.ID, len(before.Partitions) != len(after.Partitions),
			!maps.Equal(before.Settings, after.Settings):
			t.topics[after.Name] = &watched{}
		}
	}
	t.seen = s
}

// dueTopics applies the rule to a new poll, and returns the topics that need a step. Those that failed last come last.
func (e *Engine) dueTopics(t *term) (due []string) {
	if len(t.topics) == 0 {
		return nil
	}
	poll := e.cfg.Load()
	for name, w := range t.topics {
		if w.busy.Load() || time.Since(w.ended) < e.cfg.Interval/10 {
			continue
		}
		topic := t.seen.Topic(name)
		if poll != nil && poll.At.After(w.sampled) && !pending(topic) {
			w.observe(topic, poll)
		}
		if w.due != nil || pending(topic) {
			due = append(due, name)
		}
	}
	slices.Sort(due)
	slices.SortStableFunc(due, func(a, b string) int { return t.topics[a].ended.Compare(t.topics[b].ended) })
	return due
}

func (w *watched) observe(t *metadata.Topic, poll *load.Cluster) {
	w.sampled = poll.At
	loads := make([]load.Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		loads[i] = poll.Partitions[uint64(p.Group)]
	}
	if v, ended := w.window.observe(t.Growth(), poll.At, loads); ended && (v.skewed || v.partitions > len(loads)) {
		w.due = &v
	}
}

// step grows a topic or finishes its growth. It logs an obstacle once.
func (e *Engine) step(running context.Context, t *metadata.Topic, w *watched) {
	ctx, cancel := context.WithTimeout(running, stepTimeout)
	defer cancel()
	defer func() { w.due, w.ended = nil, time.Now() }()
	var err error
	message := "not adding partitions to a busy topic"
	if pending(t) {
		message, err = "new partitions still wait for the topic's subscriptions", e.finish(ctx, t)
	} else {
		err = e.grow(ctx, t, *w.due)
	}
	if err != nil && running.Err() == nil && err.Error() != w.held {
		w.held = err.Error()
		e.route.Logger.Info(message, "topic", t.Name, "reason", err)
	}
}

func (e *Engine) grow(ctx context.Context, t *metadata.Topic, v verdict) error {
	have := len(t.Partitions)
	total := min(v.partitions, have+e.route.Metadata.Latest().PartitionRoom(t))
	switch {
	case v.skewed:
		return errSkewed
	case total == have:
		return errNoRoom
	case have == 1: // the rule has no other partition to compare with
		keys, err := hotspots.SampleKeys(ctx, e.cfg.Records, api.TopicPartition{Topic: t.Name}, v.bytesPerSecond)
		if err != nil {
			return err
		}
		if len(keys) > 0 && keys[0].Share > targetUse {
			return errOneKey
		}
	}
	if err := e.Check(ctx, t); err != nil {
		return err
	}
	grown, err := e.cfg.Grow(ctx, t, int32(total))
	if grown {
		e.cfg.Added(float64(total - have))
		e.route.Logger.Info("added partitions to a busy topic", "topic", t.Name, "from", have, "to", total,
			"bytes_per_second", v.bytesPerSecond)
	}
	return err
}

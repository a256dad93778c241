package pulsar

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// These estimate the memory of a watcher, of an element of its pattern, and of a topic without its name.
	watcherBytes, patternElementBytes, watchedTopicBytes = 16 << 10, 128, 96
	// admittedShare is the part of a share up to which new watchers are accepted. The rest is for their new topics.
	admittedShare = 0.75
	// A watcher pauses after it has looked at some topics, or at all.
	updatePause, listPause = 20 * time.Millisecond, 500 * time.Millisecond
)

var errWatcherMemory = refuse(wire.NotAllowed, "the memory for topic watchers is used up")

// watcher tells a pattern subscription of the matching topics that its user may describe. After the response to its
// request it has a goroutine, which stop ends.
type watcher struct {
	conn *conn
	id   uint64
	ctx  context.Context
	stop context.CancelFunc
	news chan struct{}

	name      admin.Name // without Local
	namespace *admin.Namespace
	pattern   pattern
	known     map[string]watchedTopic // by local name
	charged   int64
}

// watchedTopic is the zero value for a topic that the client does not know.
type watchedTopic struct {
	ledger     pulsar.Ledger
	partitions int32 // 0: not partitioned
}

func (c *conn) watchTopics(f *frame, r *wire.WatchTopics) error {
	w := &watcher{conn: c, id: r.WatcherID, news: make(chan struct{}, 1), known: map[string]watchedTopic{}}
	w.ctx, w.stop = context.WithCancel(c.ctx)
	c.stopWatcher(w.id)
	err := c.watchers.add(w.id, w)
	return request(c, f, r.RequestID, func(ctx context.Context, r *wire.WatchTopics) (any, error) {
		if err == nil {
			err = w.start(ctx, r)
		}
		if err != nil {
			w.finish()
		}
		return nil, err
	})
}

func (c *conn) stopWatcher(id uint64) {
	if w := c.watchers.get(id); w != nil {
		w.stop()
		c.watchers.remove(id, w)
	}
}

// start sends the response, unless it fails.
func (w *watcher) start(ctx context.Context, r *wire.WatchTopics) (err error) {
	var ok bool
	w.name.Tenant, w.name.Namespace, ok = strings.Cut(r.Namespace, "/")
	if !ok {
		return errNamespaceForm
	}
	w.pattern, err = compilePattern(r.Pattern)
	if err != nil {
		return err
	}
	if err := w.reserve(admittedShare); err != nil {
		return err
	}
	update, err := w.look(ctx, w.conn.server.watchers.take(w))
	if err != nil {
		return err
	}
	if err := w.reserve(admittedShare); err != nil {
		return err
	}
	response := &wire.WatchTopicsSuccess{RequestID: r.RequestID, WatcherID: w.id, Hash: hashTopics(update.New)}
	if response.Hash != r.Hash {
		response.Topics = update.New
	}
	w.conn.send(response)
	w.conn.spawn(w.run)
	return nil
}

// run closes the connection if the watcher cannot go on. The protocol has no other way to tell the client.
func (w *watcher) run() {
	defer w.finish()
	c := w.conn
	for await(w.ctx, w.news) == nil {
		changed, pause := c.server.watchers.take(w), updatePause
		if err := w.report(changed); err != nil && w.ctx.Err() == nil {
			c.server.Logger.Debug("Pulsar topic watcher closed", "client", c.nc.RemoteAddr(), "reason", err)
			c.abort()
		}
		if changed.all {
			pause = listPause
		}
		server.Pause(w.ctx, max(pause, c.quota.Throttled(api.UsesTime)))
	}
}

func (w *watcher) report(changed changes) error {
	update, err := w.look(w.ctx, changed)
	if err != nil || len(update.New)+len(update.Deleted) == 0 {
		return err
	}
	if err := w.reserve(1); err != nil {
		return err
	}
	var all []string
	for local, t := range w.known {
		all = append(all, w.names(local, t)...)
	}
	update.Hash = hashTopics(all)
	w.conn.send(update)
	return nil
}

// look brings known up to date, and returns the difference.
func (w *watcher) look(ctx context.Context, changed changes) (*wire.WatchTopicsUpdate, error) {
	if changed.all {
		if err := w.enter(ctx); err != nil {
			return nil, err
		}
	}
	defer w.conn.quota.Busy()()
	names := w.namespace.Names(changed.topics)
	if changed.all {
		names = w.namespace.AllNames()
	}
	if changed.all || slices.ContainsFunc(names, admin.Name.MayBeAbbreviated) { // a deleted topic has lost its full name
		for _, local := range slices.Sorted(maps.Keys(w.known)) {
			names = append(names, w.nameOf(local))
		}
	}
	update := &wire.WatchTopicsUpdate{WatcherID: w.id}
	for _, n := range names {
		if w.pattern.matches(n) {
			w.compare(n, update)
		}
	}
	return update, nil
}

// enter checks that the user may use the namespace's tenant. A watcher outlives a deleted namespace.
func (w *watcher) enter(ctx context.Context) error {
	b, err := w.conn.enter(ctx, w.name.Tenant)
	if err == nil && w.namespace == nil {
		w.namespace, err = w.conn.server.admin.Namespace(ctx, b, w.name.Tenant, w.name.Namespace)
	}
	return err
}

func (w *watcher) compare(n admin.Name, update *wire.WatchTopicsUpdate) {
	before, after := w.known[n.Local], watchedTopic{}
	if t, visible := w.namespace.Visible(n); visible {
		after = watchedTopic{t.Ledger, int32(t.Partitions)}
		w.known[n.Local] = after
	} else {
		delete(w.known, n.Local)
	}
	switch {
	case before == after:
	case before.ledger == after.ledger && 0 < before.partitions && before.partitions < after.partitions:
		update.New = append(update.New, w.names(n.Local, after)[before.partitions:]...)
	default:
		update.Deleted = append(update.Deleted, w.names(n.Local, before)...)
		update.New = append(update.New, w.names(n.Local, after)...)
	}
}

func (w *watcher) nameOf(local string) admin.Name {
	return admin.Name{Tenant: w.name.Tenant, Namespace: w.name.Namespace, Local: local, Partition: -1}
}

// names returns the full name of a topic, or those of its partitions.
func (w *watcher) names(local string, t watchedTopic) (names []string) {
	if t.ledger != 0 && t.partitions == 0 {
		return []string{w.nameOf(local).String()}
	}
	for i := range t.partitions {
		names = append(names, w.nameOf(local).At(i).String())
	}
	return names
}

// reserve charges the watcher's present memory. It fails if that has grown beyond the given part of its user's share.
func (w *watcher) reserve(share float64) error {
	bytes := int64(watcherBytes + patternElementBytes*w.pattern.size)
	for local := range w.known {
		bytes += int64(watchedTopicBytes + len(local))
	}
	s, more := w.conn.server, bytes-w.charged
	used := s.watchers.charge(w.conn.caller.Principal, more)
	w.charged = bytes
	if more <= 0 || used <= share {
		return nil
	}
	s.watchers.warning.Log("user", w.conn.caller.Principal)
	return errWatcherMemory
}

func (w *watcher) finish() {
	w.stop()
	w.conn.watchers.remove(w.id, w)
	w.conn.server.watchers.remove(w)
	w.conn.server.watchers.charge(w.conn.caller.Principal, -w.charged)
}

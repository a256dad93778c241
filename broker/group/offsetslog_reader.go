package group

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// logsMax bounds the logs of a coordinator partition.
	logsMax = 4096
	// tombstoneFraction is by how much the memory for tombstones is smaller than that for groups.
	tombstoneFraction = 8
)

// ReadOffsetsTopic reads this partition of __consumer_offsets as a tenant sees it. The default tenant is "". A read
// from below the start of the log begins at the start. Errors: those of FindInOffsetsTopic, and CodeOffsetOutOfRange,
// which comes with the bounds.
func (c *Coordinator) ReadOffsetsTopic(
	ctx context.Context, tenant string, from record.Offset, maxBytes int,
) (read record.Read, bounds record.Offsets, err error) {
	err = c.viewLog(ctx, tenancy.Key(tenant), func(l *offsetsLog) (err error) {
		bounds = l.bounds()
		if from < 0 || from > l.end {
			return api.Errorf(api.CodeOffsetOutOfRange, "%s: offset %d is not between %d and %d", c.cfg.Partition.Name(),
				from, l.start, l.end)
		}
		if maxBytes > 0 {
			read, err = c.cfg.Machine.readLog(l, from, maxBytes)
		}
		return err
	})
	return read, bounds, err
}

// FindInOffsetsTopic returns the offset at a position of that partition, and the timestamp of its record. Each is -1 if
// there is none. Errors: CodeInvalidTopic below feature.OffsetsTopic, CodePolicyViolation without room for the view.
func (c *Coordinator) FindInOffsetsTopic(
	ctx context.Context, tenant string, pos api.Position,
) (found record.Offset, timestamp int64, err error) {
	err = c.viewLog(ctx, tenancy.Key(tenant), func(l *offsetsLog) error {
		found, timestamp = l.search(pos)
		return nil
	})
	return found, timestamp, err
}

// WatchOffsetsTopic wakes news when a tenant's records change or the term ends, until stop is called.
func (c *Coordinator) WatchOffsetsTopic(tenant string, news chan<- struct{}) (stop func()) {
	t, err := c.lead()
	if err != nil {
		wake.Up(news)
		return func() {}
	}
	watchers := &t.machine.watchers
	watchers.add(tenancy.Key(tenant), news)
	ignoreEnd := context.AfterFunc(t.Context(), func() { wake.Up(news) })
	return func() {
		ignoreEnd()
		watchers.remove(tenancy.Key(tenant), news)
	}
}

// ResetOffsetsTopic is for a partition that has lost commands in a recovery. Readers may have seen their records, so
// they get all keys again, at higher offsets.
func (c *Coordinator) ResetOffsetsTopic(ctx context.Context) error {
	if c.cfg.Level() < feature.OffsetsTopic {
		return nil
	}
	return c.do(ctx, &closeLog{all: true})
}

// ResetRestoredOffsetsTopic is ResetOffsetsTopic without a command, for a partition that is being built from a backup.
func (c *Coordinator) ResetRestoredOffsetsTopic() {
	m := c.cfg.Machine
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closeLog(&closeLog{all: true})
}

// viewLog calls look with a tenant's log, under the machine's read lock. It opens the log if there is none.
func (c *Coordinator) viewLog(ctx context.Context, tenant tenancy.Key, look func(*offsetsLog) error) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	for {
		if found, err := t.machine.viewLog(tenant, look); found {
			t.logReads.note(tenant, time.Now())
			return err
		}
		if err := t.openLog(ctx, tenant); err != nil {
			return err
		}
	}
}

func (m *Machine) viewLog(tenant tenancy.Key, look func(*offsetsLog) error) (found bool, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l := m.logs.open[tenant]
	if l == nil {
		return false, nil
	}
	return true, look(l)
}

func (t *term) openLog(ctx context.Context, tenant tenancy.Key) error {
	name := t.c.cfg.Partition.Name()
	if level := t.c.cfg.Level(); level < feature.OffsetsTopic {
		return api.Errorf(api.CodeInvalidTopic,
			"reading %s needs feature level %d and the cluster has %d: upgrade all brokers first", name,
			feature.OffsetsTopic, level)
	}
	if len(t.machine.logTenants()) >= logsMax {
		return api.Errorf(api.CodePolicyViolation, "%s: the coordinator has no memory left to serve the topic", name)
	}
	if !t.ledger.HasRoom(tenant, t.machine.newLogBytes(tenant)) {
		return api.Errorf(api.CodePolicyViolation,
			"%s: serving the topic would exceed the tenant's share of the coordinator's memory", name)
	}
	_, err := t.propose(ctx, &openLog{tenant, t.ledger.Usage().Limit / tombstoneFraction})
	return err
}

// newLogBytes estimates by how much a log for a tenant would raise the memory of the groups.
func (m *Machine) newLogBytes(tenant tenancy.Key) (n int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for id, g := range m.groups {
		if g.log == nil && tenancy.Of(id) == tenant {
			n += logKeyBytes * int64(g.offsetCount+1)
		}
	}
	return n
}

func (m *Machine) logTenants() []tenancy.Key {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Collect(maps.Keys(m.logs.open))
}

// closeIdleLogs drops the logs that nobody has read for tombstoneRetention, such as those of deleted tenants. A reader
// that returns later has no claim to tombstones, and gets all keys again.
func (t *term) closeIdleLogs() {
	for _, tenant := range t.logReads.idle(t.machine.logTenants(), time.Now()) {
		_ = t.post(&closeLog{tenant: tenant}, func(Result, *api.Error) {}) // the next sweep tries again
	}
}

// logReads has the time at which each log was last read in a term. The zero value is ready for use.
type logReads struct {
	mu   sync.Mutex
	last map[tenancy.Key]time.Time
}

func (r *logReads) note(tenant tenancy.Key, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[tenancy.Key]time.Time{}
	}
	r.last[tenant] = now
}

// idle returns those of the open logs that are due to be closed. A log that is new to this term counts as read now.
func (r *logReads) idle(open []tenancy.Key, now time.Time) (due []tenancy.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := make(map[tenancy.Key]time.Time, len(open))
	for _, tenant := range open {
		last, known := r.last[tenant]
		if !known {
			last = now
		}
		kept[tenant] = last
		if now.Sub(last) >= tombstoneRetention {
			due = append(due, tenant)
		}
	}
	r.last = kept
	return due
}

// logWatchers are the fetches that wait for records. Its lock comes after the machine's. The zero value has none.
type logWatchers struct {
	mu       sync.Mutex
	byTenant map[tenancy.Key]map[chan<- struct{}]bool
}

func (w *logWatchers) add(tenant tenancy.Key, news chan<- struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byTenant == nil {
		w.byTenant = map[tenancy.Key]map[chan<- struct{}]bool{}
	}
	if w.byTenant[tenant] == nil {
		w.byTenant[tenant] = map[chan<- struct{}]bool{}
	}
	w.byTenant[tenant][news] = true
}

func (w *logWatchers) remove(tenant tenancy.Key, news chan<- struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byTenant[tenant], news)
	if len(w.byTenant[tenant]) == 0 {
		delete(w.byTenant, tenant)
	}
}

func (w *logWatchers) wake(tenant tenancy.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for news := range w.byTenant[tenant] {
		wake.Up(news)
	}
}

package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Pulsar's compaction hides messages from the consumers with readCompacted, and from nobody else. So it changes no
// record. Its result is the durable subscription pulsar.CompactionSubscription, which has acknowledged the hidden
// offsets. Like any cursor, that one is replicated, backed up and mirrored, and it keeps retention from deleting the
// latest message of a key.
//
// A compaction may stop at any offset, and then hides nothing after it. A message that deletes a key is hidden only
// together with all earlier messages of that key, so a consumer that starts afterwards ends with the same table as one
// that gets every message. As in Pulsar, a consumer that has read a key before the compaction can miss its deletion.

const (
	// keptMax is the number of kept messages at which a compaction stops. Each may be a gap in the cursor.
	keptMax = 200_000
	// compactionRest multiplies the duration of a compaction. The threshold starts no other one for that long.
	compactionRest = 10
)

var (
	compactionKey = key{name: pulsar.CompactionSubscription}

	errCompactionName = invalid("the subscription %q belongs to compaction, and can only be deleted",
		pulsar.CompactionSubscription)
	errCompacting = api.Errorf(pulsar.CodeExists, "a compaction is already running")
)

// compactionState describes the last compaction of a term.
type compactionState struct {
	mu        sync.Mutex
	status    pulsar.CompactionStatus
	end       record.Offset // of the log when it began
	restUntil time.Time
}

func (c *compactionState) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (l *leader) compactionStatus() (status pulsar.CompactionStatus) {
	l.policy.compaction.locked(func() { status = l.policy.compaction.status })
	return status
}

// checkReserved lets clients delete the subscription of compaction, which undoes it, and create it in a new partition.
func checkReserved(req pulsar.AlterRequest) error {
	if req.Subscription != pulsar.CompactionSubscription || req.Action == pulsar.Delete ||
		req.Action == pulsar.Create && req.To == (pulsar.Position{Entry: pulsar.Earliest}) {
		return nil
	}
	return errCompactionName
}

// compactionCursor creates the subscription if necessary. It needs l.control.
func (l *leader) compactionCursor() (*subscription, error) {
	if s := l.subscriptions[compactionKey]; s != nil {
		return s, nil
	}
	return l.create(compactionKey, true, l.log.Offsets().LogStart, nil)
}

// compactIfDue also creates the cursor, so that retention deletes nothing before the first compaction.
func (l *leader) compactIfDue(ctx context.Context, threshold int64) error {
	if threshold == 0 {
		return nil
	}
	from := l.log.Offsets().LogStart
	err := l.controlled(func() error {
		s, err := l.compactionCursor()
		if err == nil {
			s.locked(func() { from = max(from, cursor.Cursor{Acked: s.acked}.End()) })
		}
		return err
	})
	c, resting := &l.policy.compaction, false
	c.locked(func() {
		from, resting = max(from, c.end), c.status.State == pulsar.CompactionRunning || time.Now().Before(c.restUntil)
	})
	if err != nil || resting {
		return err
	}
	size, err := l.measure(ctx, &l.policy.uncompacted, from, threshold)
	if err != nil || size <= threshold {
		return err
	}
	return l.startCompaction()
}

func (l *leader) startCompaction() error {
	return l.controlled(func() error {
		if l.compactionStatus().State == pulsar.CompactionRunning {
			return errCompacting
		}
		s, err := l.compactionCursor()
		if err != nil {
			return err
		}
		c, end := &l.policy.compaction, l.log.Offsets().Stable
		c.locked(func() { c.status, c.end = pulsar.CompactionStatus{State: pulsar.CompactionRunning}, end })
		l.term.Go(func() { l.runCompaction(s, end) })
		return nil
	})
}

// runCompaction waits until no other compaction runs on this broker.
func (l *leader) runCompaction(s *subscription, end record.Offset) {
	select {
	case l.service.compacting <- struct{}{}:
	case <-l.Done():
		return
	}
	defer func() { <-l.service.compacting }()
	c, began := &l.policy.compaction, time.Now()
	status := pulsar.CompactionStatus{State: pulsar.CompactionSucceeded}
	if err := l.compact(s, end); err != nil {
		status = pulsar.CompactionStatus{State: pulsar.CompactionFailed, Error: err.Error()}
	}
	c.locked(func() { c.status, c.restUntil = status, time.Now().Add(compactionRest*time.Since(began)) })
}

func (l *leader) compact(s *subscription, end record.Offset) error {
	var hidden cursor.Set
	s.locked(func() { hidden = slices.Clone(s.acked) })
	room := int(l.partitionRangesLimit()-l.machine.Ranges()) + len(hidden)
	k := &keeper{limit: max(min(keptMax, l.allowance().ranges-1, room-1), 0), latest: map[keyDigest]record.Offset{}}
	reached, err := l.scan(k, hidden, end)
	if err != nil {
		return err
	}
	c := cursor.Cursor{Acked: k.hiddenBefore(reached)}
	err = l.controlled(func() error {
		if l.subscriptions[compactionKey] != s || l.log.ReadOnly() {
			return api.Errorf(api.CodePolicyViolation, "the compaction was undone, or the topic has become read-only")
		}
		if err := l.store(s, cursor.Put, c); err != nil {
			return err
		}
		s.locked(func() { s.setCursor(c) })
		return nil
	})
	if err == nil && reached < end {
		return api.Errorf(api.CodePolicyViolation,
			"the compaction stopped at offset %d, because it can keep only %d messages: consumers get all messages from "+
				"there on; spread the keys over more partitions, or set cleanup.policy=compact", reached, k.limit)
	}
	return err
}

// scan shows the keeper the messages before end that are not hidden yet. It returns where it has stopped.
func (l *leader) scan(k *keeper, hidden cursor.Set, end record.Offset) (record.Offset, error) {
	for at := hidden.Missing(0); at < end; {
		w, err := l.read(l.term.Context(), at, readBytes)
		if err != nil || !w.covers(at) {
			return 0, cmp.Or(err, error(errDeposed))
		}
		for _, e := range w.after(at) {
			var m wire.Metadata
			opaque := stored.Origin(&e.Records[0], &m) && stored.Opaque(&m)
			for i := range e.Records {
				r := &e.Records[i]
				if r.Offset >= end || hidden.Missing(r.Offset) != r.Offset {
					continue
				}
				if !k.consider(r, opaque) {
					return r.Offset, nil
				}
			}
		}
		at = hidden.Missing(w.to)
	}
	return end, nil
}

type keyDigest [16]byte

// keeper finds the messages that a compaction keeps.
type keeper struct {
	limit  int
	latest map[keyDigest]record.Offset
	// opaque has the chunks and the encrypted entries. Their keys or their completeness are not known, so all stay.
	opaque []record.Offset
}

// consider takes the next message. It returns false if keeping the message would exceed the limit.
func (k *keeper) consider(r *record.Record, opaque bool) bool {
	full := len(k.latest)+len(k.opaque) >= k.limit
	if opaque {
		if !full {
			k.opaque = append(k.opaque, r.Offset)
		}
		return !full
	}
	if r.Key == nil {
		return true
	}
	sum := sha256.Sum256(r.Key)
	digest := keyDigest(sum[:])
	if len(r.Value) == 0 && len(k.opaque) == 0 { // after an opaque message, which may have this key, a deletion stays
		delete(k.latest, digest)
		return true
	}
	if _, known := k.latest[digest]; full && !known {
		return false
	}
	k.latest[digest] = r.Offset
	return true
}

func (k *keeper) hiddenBefore(end record.Offset) (hidden cursor.Set) {
	kept := slices.AppendSeq(slices.Clone(k.opaque), maps.Values(k.latest))
	slices.Sort(kept)
	var from record.Offset
	for _, o := range append(kept, end) {
		hidden.Add(cursor.Range{From: from, To: o})
		from = o + 1
	}
	return hidden
}

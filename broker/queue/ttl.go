package queue

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A message keeps the Policy.TTL under which it was enqueued. Records of any protocol and release can be in a queue, so
// the TTL is not written into them. Instead, the leader notes the end of the log when the TTL changes, and replicates
// that history.
//
//  1. The leader notes the offset before TopicsChanged returns, so later messages get the new TTL.
//  2. Until a new leader has confirmed its policy, it replicates nothing, and cannot tell when a change was made.
//     A longer TTL, or a return to the replicated one, then applies from the start of its term. A shorter one applies
//     only to later messages, so that none expires early.
//  3. A queue without a history has always had its present TTL, unless the policy is Adopted or has a longer
//     EarlierTTL. The backlog then has no TTL, or the earlier one.
//  4. A subscription has no history. Its present TTL applies to all messages that it has not read yet.

const (
	// ttlPeriodsMax bounds a history. Beyond it, the two oldest periods share the longer TTL.
	ttlPeriodsMax = 256
	noTTL         = -1
)

// ttlPeriod is the TTL of the messages from an offset up to the next period.
type ttlPeriod struct {
	from record.Offset
	ms   int64 // or noTTL
}

// ttlHistory is immutable, and ascends by offset. Messages before the first period have no TTL.
type ttlHistory []ttlPeriod

// at returns the TTL of a message in ms, or noTTL.
func (h ttlHistory) at(offset record.Offset) int64 {
	i := sort.Search(len(h), func(i int) bool { return h[i].from > offset })
	if i == 0 {
		return noTTL
	}
	return h[i-1].ms
}

// with returns the history after a change. It drops the periods that end before the start of the log.
func (h ttlHistory) with(next ttlPeriod, logStart record.Offset) ttlHistory {
	if len(h) > 0 && h[len(h)-1].ms == next.ms {
		return h
	}
	h = slices.DeleteFunc(slices.Clone(h), func(p ttlPeriod) bool { return p.from >= next.from })
	h = append(h, next)
	for len(h) > 1 && h[1].from <= logStart {
		h = h[1:]
	}
	if len(h) > ttlPeriodsMax {
		h[1] = ttlPeriod{h[0].from, longerTTL(h[0].ms, h[1].ms)}
		h = h[1:]
	}
	return h
}

// withAtLeast is like with, but each message keeps the TTL that it has in seen if that is longer.
func (h ttlHistory) withAtLeast(next ttlPeriod, seen ttlHistory, logStart record.Offset) ttlHistory {
	h = h.with(ttlPeriod{next.from, longerTTL(seen.at(next.from), next.ms)}, logStart)
	for _, p := range seen {
		if p.from > next.from {
			h = h.with(ttlPeriod{p.from, longerTTL(p.ms, next.ms)}, logStart)
		}
	}
	return h
}

func ttlMs(ttl time.Duration) int64 {
	if ttl < 0 {
		return noTTL
	}
	return ttl.Milliseconds()
}

func longerTTL(a, b int64) int64 {
	if a == noTTL || b == noTTL {
		return noTTL
	}
	return max(a, b)
}

// ttl returns the TTL that the queue's policy gave a message, in ms, or noTTL.
func (s *Settings) ttl(offset record.Offset) int64 {
	if s.AsQueue && s.policy.expires() {
		return s.policy.TTL.Milliseconds()
	}
	if s.ttls == nil {
		return noTTL
	}
	return s.ttls.at(offset)
}

// ttlTracker holds the leader's history, which may be ahead of the replicated one.
type ttlTracker struct {
	current atomic.Pointer[ttlHistory] // nil until the queue has a policy or a history

	mu        sync.Mutex    // before term.mu and the machine's
	first     record.Offset // where changes take effect until the policy is confirmed
	confirmed bool
	storing   bool // the goroutine of storeTTLs runs
}

// trackTTL notes the TTL of the present policy. confirmed says that the policy was just brought up to date.
func (t *term) trackTTL(confirmed bool) {
	tr := &t.ttl
	tr.mu.Lock()
	defer tr.mu.Unlock()
	settings, stored, current := t.s.cfg.Settings(""), t.s.cfg.Machine.ttlHistory(), tr.current.Load()
	if settings.policy == nil && len(stored) == 0 && current == nil {
		tr.confirmed = tr.confirmed || confirmed
		return
	}
	log := t.s.cfg.Records()
	if log == nil {
		return
	}
	offsets := log.Offsets()
	// The messages of a mirror were enqueued under the policy of their source.
	if len(stored) > 0 && withheld(log) {
		tr.first, tr.confirmed = offsets.HighWatermark, tr.confirmed || confirmed
		tr.current.Store(&stored)
		return
	}
	if current == nil && (len(stored) > 0 || settings.policy.Adopted && !withheld(log)) {
		tr.first = offsets.HighWatermark
	}
	history, next := stored, ttlPeriod{tr.first, noTTL}
	if current != nil && tr.confirmed {
		history, next.from = *current, offsets.HighWatermark
	}
	if settings.policy.expires() {
		next.ms = settings.policy.TTL.Milliseconds()
	}
	first := current == nil && len(stored) == 0
	if first && settings.TTLHistory && !withheld(log) {
		history = ttlHistory{{next.from, longerTTL(ttlMs(settings.policy.EarlierTTL), next.ms)}}
		next.from = offsets.HighWatermark
	}
	changed := len(stored) == 0 || stored[len(stored)-1].ms != next.ms
	if current != nil && !tr.confirmed && changed && !withheld(log) {
		history = stored.withAtLeast(next, *current, offsets.LogStart)
		next.from = offsets.HighWatermark
	}
	history = history.with(next, offsets.LogStart)
	if current == nil || !slices.Equal(history, *current) {
		tr.current.Store(&history)
	}
	tr.confirmed = tr.confirmed || confirmed
	mayStore := tr.confirmed && settings.TTLHistory && !withheld(log)
	if mayStore && !tr.storing && !slices.Equal(history, stored) {
		tr.storing = true
		_ = t.start(t.storeTTLs) // it fails only if the term is over
	}
}

// storeTTLs returns when the leader's history is replicated, or the term is over.
func (t *term) storeTTLs() {
	for t.Context().Err() == nil {
		history := t.ttl.current.Load()
		if _, err := t.propose(t.Context(), &setTTLs{*history}); err != nil {
			wake.Pause(t.Context(), tendEvery)
			continue
		}
		t.ttl.mu.Lock()
		changed := t.ttl.current.Load() != history
		t.ttl.storing = changed
		t.ttl.mu.Unlock()
		if !changed {
			return
		}
	}
}

// setTTLs replaces the replicated history. It needs feature.QueuePolicies.
type setTTLs struct{ history ttlHistory }

func (*setTTLs) kind() eventKind { return kindSetTTLs }
func (*setTTLs) group() string   { return "" }

func (m *Machine) ttlHistory() ttlHistory {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.ttls
}

// ttlVersion is the format of checkpoints with a history.
//
//	byte     version
//	uvarint  number of periods; each: uvarint first offset, varint TTL in ms or -1
//	bytes    a checkpoint of an earlier version
const ttlVersion = 10

// wrap adds the history to a checkpoint.
func (h ttlHistory) wrap(checkpoint []byte) []byte {
	if len(h) == 0 {
		return checkpoint
	}
	return wire.PutBytes(putTTLs([]byte{ttlVersion}, h), checkpoint)
}

// decodeWithTTLs reads a checkpoint of a version up to ttlVersion.
func decodeWithTTLs(b []byte) (state, error) {
	if len(b) == 0 || b[0] != ttlVersion {
		return decodeState(b)
	}
	r := &reader{wire.NewReader(b[1:])}
	history := r.ttls()
	rest := r.Raw()
	if err := r.End(); err != nil {
		return state{}, err
	}
	s, err := decodeState(rest)
	s.ttls = history
	return s, err
}

func putTTLs(b []byte, h ttlHistory) []byte {
	return wire.PutList(b, h, func(b []byte, p ttlPeriod) []byte {
		return wire.PutInt(wire.PutUint(b, uint64(p.from)), p.ms)
	})
}

func (r *reader) ttls() ttlHistory {
	h := wire.List(&r.Reader, 2, func() ttlPeriod { return ttlPeriod{r.offset(), r.Int()} })
	for i, p := range h {
		if p.ms < noTTL || i > 0 && p.from <= h[i-1].from {
			r.Fail("invalid TTL history")
		}
	}
	return h
}

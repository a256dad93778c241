package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/partitioncopy"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A mirror copies each cursor as a whole, and the state of the producers. While a partition is read-only, a copied
// cursor belongs to the other cluster: it has no consumers, and only the mirror changes it. Readers, and the
// subscriptions that a mirror has of its own, work as usual.

var (
	errReadOnly = api.Errorf(api.CodePolicyViolation,
		"the topic is a mirror or is being switched over: use this subscription where the topic is writable")
	errInUse = api.Errorf(api.CodePolicyViolation, "this cluster has a subscription or reader of that name")
)

// checkOwned refuses a client's use of a subscription that belongs to the other cluster of a mirror.
func (l *leader) checkOwned(s *subscription) error {
	if s.durable && l.log.ReadOnly() && l.machine.Copied(s.name) {
		return errReadOnly
	}
	return nil
}

// checkNotDemoted refuses a new cursor, which the target of a switchover might not get.
func (l *leader) checkNotDemoted() error {
	if l.log.MirrorState().Mode == partition.ModeReadOnly {
		return errReadOnly
	}
	return nil
}

// Mirrored returns the state that mirrors copy.
func (s *Service) Mirrored() partitioncopy.Kind {
	open := func(h *replicas.Replica, log *partition.Replica) (partitioncopy.Store, error) {
		q, ok := h.Service().(*queue.Service)
		if !ok {
			return nil, errDeposed
		}
		return &mirrorStore{s, h.TP, log, CursorsOf(q)}, nil
	}
	return partitioncopy.Kind{Name: "pulsar/1", Noun: "Pulsar state", Method: peercall.MirrorPulsar, Open: open,
		LoseUncovered: true}
}

// mirrorStore implements partitioncopy.Store. The producers have the zero key. Reading starts no term.
type mirrorStore struct {
	service *Service
	tp      api.TopicPartition
	log     *partition.Replica
	machine *cursor.Machine
}

func (m *mirrorStore) prefix() string { return tenancy.Of(m.tp.Topic).Prefix() }

// compactionItem is the cursor of compaction. It belongs to the topic, so neither a link's groups nor their ACLs apply.
var compactionItem = partitioncopy.Key{Name: pulsar.CompactionSubscription}

func isCursor(k partitioncopy.Key) bool { return k.Subscription || k == compactionItem }

// cursorName returns the name of an item's cursor. ok is false if the item lacks the tenant's prefix.
func cursorName(k partitioncopy.Key, prefix string) (name string, ok bool) {
	if k == compactionItem {
		return k.Name, true
	}
	return strings.CutPrefix(k.Name, prefix)
}

func (m *mirrorStore) SourceDigests() (map[partitioncopy.Key]uint64, error) { return m.digests(true) }
func (m *mirrorStore) TargetDigests() (map[partitioncopy.Key]uint64, error) { return m.digests(false) }
func (*mirrorStore) Base(partitioncopy.Key) ([]byte, error)                 { return nil, nil }

func (m *mirrorStore) digests(source bool) (map[partitioncopy.Key]uint64, error) {
	out := map[partitioncopy.Key]uint64{}
	if state := m.machine.Producers(); len(state) > 0 {
		out[partitioncopy.Key{}] = partitioncopy.Digest(state)
	}
	return out, m.machine.Each(func(name string, c cursor.Cursor, copied bool) {
		k := partitioncopy.Key{Subscription: true, Name: m.prefix() + name}
		if name == pulsar.CompactionSubscription {
			k = compactionItem
		}
		out[k] = 0
		if source || copied {
			out[k] = partitioncopy.Digest(c.Marshal())
		}
	})
}

// Seal closes the consumers first, so that the write has their last acknowledgements.
func (m *mirrorStore) Seal(ctx context.Context, keys []partitioncopy.Key) error {
	l, err := m.service.leader(ctx, m.tp)
	if err != nil {
		return err
	}
	return l.controlled(func() error {
		var marks []cursor.Event
		for _, k := range keys {
			if !isCursor(k) {
				continue
			}
			name, _ := cursorName(k, m.prefix())
			s := l.subscriptions[key{name: name}]
			if s == nil || !s.durable { // the next round removes it from the target
				return api.Errorf(api.CodeLeaderNotAvailable, "a subscription was deleted during the switchover")
			}
			s.locked(s.closeAll)
			if !l.machine.Copied(s.name) {
				marks = append(marks, cursor.Event{Kind: cursor.MarkCopied, Name: s.name})
			}
		}
		err := l.flush()
		if err == nil && len(marks) > 0 {
			err = l.propose(l.term.Context(), marks...)
		}
		return cmp.Or(err, l.checkResolved())
	})
}

func (m *mirrorStore) Export(w partitioncopy.Want) (patch []byte, more bool, err error) {
	if isCursor(w.Key) {
		name, _ := cursorName(w.Key, m.prefix())
		if c, exists := m.machine.CursorUntil(name, w.End); exists {
			patch = w.Whole(c.Marshal())
		}
		return patch, false, nil
	}
	// A state that counts a message which the mirror lacks would have its repetition dropped after a failover. The
	// target keeps its older state, and reads the rest from the log.
	state := m.machine.Producers()
	if end, err := producersEnd(state); err != nil || end > w.End {
		return nil, false, err
	}
	return w.Whole(state), false, nil
}

// producersEnd returns the offset after the last message that a state of producers counts. The Pulsar listener defines
// that state, of which these are the fields with offsets.
func producersEnd(state []byte) (record.Offset, error) {
	type producer struct {
		Offset record.Offset `pb:"3"`
	}
	var s struct {
		Next      record.Offset `pb:"2"`
		Producers []producer    `pb:"3"`
	}
	if err := wire.Unmarshal(state, &s); err != nil {
		return 0, invalid("the state of the producers is malformed: %v", err)
	}
	end := s.Next
	for _, p := range s.Producers {
		end = max(end, p.Offset+1)
	}
	return end, nil
}

func (m *mirrorStore) Import(ctx context.Context, patches []partitioncopy.Patch) []error {
	errs := make([]error, len(patches))
	l, err := m.service.leader(ctx, m.tp)
	if err == nil {
		err = l.controlled(func() error { return l.importAll(m.prefix(), patches, errs) })
	}
	if err != nil {
		return slices.Repeat([]error{err}, len(patches))
	}
	return errs
}

// importAll writes the valid patches in one command, and notes in errs why the others are not. It needs l.control.
func (l *leader) importAll(prefix string, patches []partitioncopy.Patch, errs []error) error {
	if err := l.flush(); err != nil {
		return err
	}
	l.sweep()
	var events []cursor.Event
	cursors := map[string]cursor.Cursor{}
	for i, p := range patches {
		name, ok := cursorName(p.Key, prefix)
		switch {
		case !isCursor(p.Key):
			errs[i] = l.checkProducers(p.Data)
			if errs[i] == nil {
				events = append(events, cursor.Event{Kind: cursor.SetProducers, Cursor: cursor.Cursor{Data: p.Data}})
			}
		case !ok:
			errs[i] = invalid("the subscription belongs to another tenant")
		case len(p.Data) == 0:
			events = append(events, cursor.Event{Kind: cursor.Delete, Name: name})
		default:
			cursors[name], errs[i] = l.checkCursor(name, p.Data, len(cursors))
			if errs[i] == nil {
				events = append(events, cursors[name].Events(name)...)
				events = append(events, cursor.Event{Kind: cursor.MarkCopied, Name: name})
			}
		}
	}
	if len(events) == 0 {
		return nil
	}
	if !l.log.Mirrored() {
		return errDeposed
	}
	if err := l.propose(l.term.Context(), events...); err != nil {
		return err
	}
	for _, e := range events {
		l.imported(e, cursors[e.Name])
	}
	return nil
}

// imported brings the leader's memory up to date with an event. It needs l.control.
func (l *leader) imported(e cursor.Event, c cursor.Cursor) {
	k := key{name: e.Name}
	switch e.Kind {
	case cursor.SetProducers:
		if l.producersRead.Load() {
			l.producersStale.Store(true)
			l.closeProducers()
		}
	case cursor.Delete, cursor.Put:
		if old := l.subscriptions[k]; old != nil {
			old.locked(old.closeAll)
		}
		delete(l.subscriptions, k)
		if e.Kind == cursor.Put {
			l.subscriptions[k] = newSubscription(l, e.Name, true, c)
		}
	}
}

func (l *leader) checkProducers(state []byte) error {
	end, err := producersEnd(state)
	if err == nil && (end > l.log.Offsets().HighWatermark || len(state) > producersBytesMax) {
		return invalid("the state of the producers is too large, or is ahead of the mirror")
	}
	return err
}

// checkCursor decodes a cursor of the source. added is how many others the same command writes. It needs l.control.
func (l *leader) checkCursor(name string, encoded []byte, added int) (cursor.Cursor, error) {
	c, err := cursor.Unmarshal(encoded)
	var properties map[string]string
	switch {
	case err != nil || len(c.Data) > 0 && json.Unmarshal(c.Data, &properties) != nil:
		return c, invalid("the cursor is malformed")
	case c.End() > l.log.Offsets().HighWatermark:
		return c, invalid("the cursor is ahead of the mirror")
	case len(c.Acked) > 2*rangesMax || c.Pages.Size() > 2*pagesMax:
		return c, errTooManyRanges
	}
	if _, err := encodeProperties(properties); err != nil {
		return c, err
	}
	if err := checkName(name); err != nil {
		return c, err
	}
	old := l.subscriptions[key{name: name}]
	if old == nil {
		if added >= subscriptionsMax {
			return c, invalid("a partition may have %d durable subscriptions", subscriptionsMax)
		}
		return c, l.admit(key{}.user, true)
	}
	if !l.machine.Copied(name) {
		return c, errInUse
	}
	return c, nil
}

package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// tracedPagesMax bounds the pages that one call of Trace reads from the log, over all its groups.
const tracedPagesMax = 256

// Stage is how far a group is with a message.
type Stage uint8

// The stages.
const (
	StageReady      Stage = iota + 1
	StageDelayed          // it is not due yet
	StageBackoff          // a delivery has failed, and the next one is not due yet
	StageLocked           // a worker has it until Standing.UntilMs
	StagePinned           // a consumer has it UntilSettled
	StagePrepared         // it is acknowledged in a transaction that is still open
	StageDying            // it is never delivered again, and waits to be dead-lettered or dropped
	StageExpired          // it has expired, and the group has not passed it yet
	StageFiltered         // the group's filter does not match it
	StageSettled          // the group has passed it, and has no state for it
	StageNotBegun         // the group has no state in this partition
	StageUnexamined       // it may be on a page that Trace has not read
)

// Standing describes one message in one group.
type Standing struct {
	Stage Stage
	// UntilMs is the due time or the end of the lock, and FirstMs the time of the first delivery, in Unix ms.
	UntilMs, FirstMs int64
	// Deliveries counts those so far, and Turn identifies the last one.
	Deliveries int
	Turn       uint16
	Worker     string
	// Cause is the reason of a dying message's dead letter.
	Cause string
	// Expires says that the message's time to live has passed, whether or not it was settled before.
	Expires bool
	// Paused, Ordered and Deduplicated are the group's settings.
	Paused, Ordered, Deduplicated bool
	// DeadLetter is the group's dead-letter topic. Routed says that a Policy routes its dead letters instead.
	DeadLetter string
	Routed     bool
}

// Trace returns the standing of the message at an offset in each of some groups. It replicates nothing.
func (s *Service) Trace(ctx context.Context, offset record.Offset, names []string) ([]Standing, error) {
	log, err := s.records()
	if err != nil {
		return nil, err
	}
	t := examination{service: s, log: log, offset: offset, pagesLeft: tracedPagesMax}
	if offset < log.Offsets().Stable {
		var old finder
		defer old.close()
		found, _, err := old.collect(ctx, log, []record.Offset{offset}, 1, 1)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			t.record = &found[0]
		}
	}
	out := make([]Standing, len(names))
	for i, name := range names {
		out[i], err = t.standing(name)
		if err != nil {
			return nil, err
		}
	}
	return out, ctx.Err()
}

// examination is one call of Trace.
type examination struct {
	service   *Service
	log       Records
	offset    record.Offset
	record    *record.Record // nil if the log has no visible record at the offset
	pagesLeft int
}

func (t *examination) standing(name string) (Standing, error) {
	settings := t.service.cfg.Settings(name)
	paused := settings.Paused && !settings.policy.schedules()
	out := Standing{Paused: paused, Ordered: settings.Order, Deduplicated: settings.Dedup > 0,
		DeadLetter: settings.DeadLetter, Routed: settings.policy.deadLetters()}
	if name != "" && !t.service.Begun(name) {
		out.Stage = StageNotBegun
		return out, nil
	}
	var unread bool
	var pages []page
	var at int64
	t.service.cfg.Machine.viewFree(name, func(g *group, now int64) {
		if m := g.peek(t.offset); m != nil {
			out.describeOpen(m, g.txns.pending[t.offset] != nil, &settings, now)
			return
		}
		at, unread = now, t.offset >= g.next || t.record != nil && g.inLane(t.record)
		for _, p := range g.pages {
			if p.oldest <= t.offset && (!p.isSkipped() || t.offset < p.skipped.end) {
				pages = append(pages, p)
			}
		}
	})
	if out.Stage != 0 {
		return out, nil
	}
	// The page that begins nearest to the offset is the most likely to list it.
	slices.SortFunc(pages, func(a, b page) int { return int(b.oldest - a.oldest) })
	for i := 0; !unread && i < len(pages); i++ {
		if t.pagesLeft == 0 {
			out.Stage = StageUnexamined
			return out, nil
		}
		t.pagesLeft--
		offsets, err := offsetsOn(t.log, pages[i])
		if err != nil {
			return out, err
		}
		unread = slices.Contains(offsets, t.offset)
	}
	out.describeRecord(t.record, unread, &settings, at)
	return out, nil
}

// describeOpen describes a message for which the group has state.
func (s *Standing) describeOpen(m *message, prepared bool, settings *Settings, now int64) {
	s.Deliveries, s.Turn, s.FirstMs = int(m.deliveries()), m.turn, m.first
	switch {
	case m.finished():
		s.Stage = StageSettled
	case m.discarded():
		s.Stage, s.Cause, s.Deliveries = StageDying, discardReasons[m.free], 0 // the count includes the leader's own
	case prepared:
		s.Stage = StagePrepared
	case m.pinned():
		s.Stage = StagePinned
	case m.held(now):
		s.Stage, s.UntilMs, s.Worker = StageLocked, m.free, m.worker
	case settings.exhausted(m):
		s.Stage, s.Cause = StageDying, ReasonDeliveries
	case settings.expired(m, now):
		s.Stage = StageExpired
	case m.free > now && m.turn == 0:
		s.Stage, s.UntilMs = StageDelayed, m.free
	case m.free > now:
		s.Stage, s.UntilMs = StageBackoff, m.free
	default:
		s.Stage = StageReady
	}
}

// describeRecord describes a message that is not open. unread says that its first delivery is still to come.
func (s *Standing) describeRecord(r *record.Record, unread bool, settings *Settings, now int64) {
	var due int64
	if r != nil {
		due, s.Expires = settings.due(r), settings.expired(&message{facts: settings.facts(r)}, now)
	}
	switch {
	case r != nil && !settings.Filter.Match(r):
		s.Stage = StageFiltered
	case !unread:
		s.Stage = StageSettled
	case s.Expires:
		s.Stage = StageExpired
	case due > now:
		s.Stage, s.UntilMs = StageDelayed, due
	default:
		s.Stage = StageReady
	}
}

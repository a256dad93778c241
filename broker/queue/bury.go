package queue

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ErrUnfit is wrapped by Config.Bury for a message that cannot go to the dead-letter topic, although others can. The
// message stays in its queue until somebody alters the settings.
var ErrUnfit = errors.New("the dead-letter topic cannot accept this message")

// buryBytes bounds the dead letters that are in memory at a time. The last one may go beyond it.
const buryBytes = 4 << 20

// bury writes the rejected messages of a list to the dead-letter topic, if there is one. It returns an error or nil for
// each settlement. uncounted is how many of a message's deliveries were not to workers.
//
// settings are those by which the messages have died. Newer ones may lack both the limit and the dead-letter topic, and
// the messages would then be in neither place.
func (t *term) bury(
	ctx context.Context, name string, settings Settings, list []Settlement, uncounted uint32, move moves.Move,
) []error {
	errs := make([]error, len(list))
	var old finder
	for next := 0; settings.buries() && next < len(list); {
		var dead []Dead
		var places []int
		for bytes := 0; next < len(list) && bytes < buryBytes; next++ {
			var d *Dead
			if d, errs[next] = t.readDead(ctx, &old, name, &settings, &list[next]); d != nil {
				d.Count -= uncounted
				dead, places, bytes = append(dead, *d), append(places, next), bytes+sizeOf(&d.Record)
			}
		}
		if len(dead) == 0 {
			break
		}
		part := move.Part(places)
		outcomes := t.writeDead(ctx, &settings, dead, part)
		for i, err := range outcomes {
			errs[places[i]] = err
		}
		if next < len(list) { // the next write may wait for long
			part.Report(moves.Stored(outcomes), nil)
		}
		if err := failure(errs); err != nil { // the rest is not read in vain
			for ; next < len(list); next++ {
				if list[next].Reject {
					errs[next] = err
				}
			}
		}
	}
	return errs
}

func (t *term) writeDead(ctx context.Context, settings *Settings, dead []Dead, move moves.Move) []error {
	switch p := settings.policy; {
	case !p.deadLetters():
		return t.s.cfg.Bury(ctx, settings.DeadLetter, dead)
	case p.MoveDead != nil:
		return p.MoveDead(ctx, dead, move)
	default:
		return p.DeadLetter(ctx, dead)
	}
}

// failure is the first error that is not about its message alone.
func failure(errs []error) error {
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, ErrUnfit) }); i >= 0 {
		return errs[i]
	}
	return nil
}

// readDead reads a rejected message. It returns nil for others, if the message was settled or given out again, and if
// it has expired and is dropped.
func (t *term) readDead(
	ctx context.Context, old *finder, name string, settings *Settings, s *Settlement,
) (*Dead, error) {
	var m message
	var at int64
	t.s.cfg.Machine.view(name, func(g *group, now int64) {
		if open := g.open[s.Offset]; s.Reject && open != nil && open.has(&s.Item, now) {
			m, at = *open, now
		}
	})
	if m.turn == 0 {
		return nil, nil
	}
	log, err := t.s.records()
	if err != nil {
		return nil, err
	}
	var found []record.Record
	if settings.policy.schedules() {
		found, _, err = t.positions.collectDelayed(ctx, log, old, settings, s.Offset)
	} else {
		found, _, err = old.collect(ctx, log, []record.Offset{s.Offset}, 1, 1)
	}
	if err != nil || len(found) == 0 {
		return nil, err
	}
	if s.Reason == ReasonExpired && settings.drops(&found[0], at) {
		return nil, nil
	}
	if m.discarded() && m.free != pinRejected {
		m.count-- // the leader took it itself
	}
	return &Dead{Record: found[0], Group: name, Reason: s.Reason, Count: m.deliveries(),
		First: time.UnixMilli(m.first)}, nil
}

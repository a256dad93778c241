package group

import (
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/service"
)

// topicsKnownAfter is how long after the start of a term partitions that this broker does not know count as gone. Until
// then, the metadata of this broker may lag. The look at that time also finds what the former coordinator did not get
// round to.
const topicsKnownAfter = time.Minute

// timerKey names a deadline.
type timerKey struct {
	kind   timerKind
	group  string
	member string
}

type timerKind uint8

const (
	sessionTimer timerKind = iota + 1 // of a member or of an ID handed out; marked with the Unix ms when it was set
	joinTimer                         // marked with the join phase's round
	syncTimer                         // marked with the generation
	sweepTimer
	assignTimer // of an assignment that is to be tried again
	revokeTimer // of a member that has to give up partitions, or to join again; marked with its epoch
)

type timer = service.Timer[timerKey]

// fire turns a deadline that has passed into an event.
func (t *term) fire(tm timer) {
	switch tm.Key.kind {
	case sessionTimer:
		if end := t.endOfFirstSession(tm.Key); time.Now().Before(end) {
			t.timers.Set(tm.Key, end, tm.Mark)
			return
		}
		if !t.prolong(tm.Key) {
			t.proposeFor(tm, &ExpireMember{Group: tm.Key.group, MemberID: tm.Key.member})
		}
	case joinTimer:
		t.proposeFor(tm, &JoinDeadline{Group: tm.Key.group, Round: tm.Mark})
	case syncTimer:
		if missing := t.notSynced(tm); len(missing) > 0 {
			t.proposeFor(tm, &SyncDeadline{Group: tm.Key.group, Generation: int32(tm.Mark), Missing: missing})
		}
	case revokeTimer:
		t.proposeFor(tm, &RevokeDeadline{Group: tm.Key.group, MemberID: tm.Key.member, Epoch: int32(tm.Mark)})
	case assignTimer:
		if tm.Key.group == "" {
			t.assigner.lookAtTopics(lookForAll)
		} else {
			t.assigner.add(tm.Key.group)
		}
	case sweepTimer:
		t.sweep(tm)
	}
}

// proposeFor proposes what a deadline led to. If that fails, the deadline comes again, unless there is a new one by
// then.
func (t *term) proposeFor(tm timer, ev Event) {
	err := t.post(ev, func(_ Result, err *api.Error) {
		if err != nil {
			t.timers.Again(tm)
		}
	})
	if err != nil {
		t.timers.Again(tm)
	}
}

// endOfFirstSession returns when a member has had a whole session in this term. A broker that has just restarted may
// have set the deadline before it knew the group's settings.
func (t *term) endOfFirstSession(key timerKey) (end time.Time) {
	t.machine.view(key.group, func(g *group) {
		if g != nil && g.members[key.member] != nil {
			end = t.began.Add(t.session(g.id, g.share(), g.members[key.member]))
		}
	})
	return end
}

// prolong begins another session of a member that waits for the leader's assignment, and returns false for any other.
// Until such a member has its answer, it cannot say that it is alive: a connection takes one request after the other.
func (t *term) prolong(key timerKey) (waits bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.watches[key.group]
	if w == nil || !w.synced[key.member] {
		return false
	}
	t.machine.view(key.group, func(g *group) {
		waits = g != nil && g.state == CompletingRebalance && g.generation == w.generation && g.leader != key.member &&
			g.members[key.member] != nil
		if waits {
			t.armSession(g, key.member)
		}
	})
	return waits
}

// notSynced lists the members that have not asked for their assignment of the deadline's generation.
func (t *term) notSynced(tm timer) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.watch(tm.Key.group)
	var missing []string
	t.machine.view(tm.Key.group, func(g *group) {
		if g == nil || uint64(g.generation) != tm.Mark || w.generation != g.generation {
			return
		}
		for _, m := range g.sorted() {
			if !w.synced[m.id] {
				missing = append(missing, m.id)
			}
		}
	})
	return missing
}

// sweep proposes the expiry of offsets. It does so only if there is something to expire, so that an idle partition's
// log does not grow.
//
// An expiry that no offset is old enough for goes first. It tells the machine the log's time, which the machine does
// not know after a checkpoint, or when others have written to the partition. The real expiry follows before any other
// event, so it meets the groups as they were looked at.
func (t *term) sweep(tm timer) {
	t.timers.Set(tm.Key, time.Now().Add(t.c.settings.OffsetsRetentionCheck), 0)
	t.ledger.Decay()
	t.closeIdleLogs()
	t.assigner.lookAtTopics(lookForNew) // a commit may have come after its deleted topic was forgotten
	if t.expiry() == nil {
		return
	}
	// What fails here is left to the next check.
	_ = t.post(&ExpireOffsets{RetentionMs: math.MaxInt64}, func(_ Result, err *api.Error) {
		if err != nil {
			return
		}
		if ev := t.expiry(); ev != nil {
			t.queue.AddNext(encodeEvent(ev))
		}
	})
}

// expiry returns the event that removes what is old now; nil: there is nothing to remove, or that cannot be told.
//
// Two clocks may be wrong. This broker's clock may have jumped ahead: then nothing is proposed until it is right again,
// or has stayed there for a day. Or an earlier leader's clock was ahead: then the machine's time, which never goes
// back, is still ahead, and ages are counted by it. The proposed retention is longer by the difference, so that nothing
// expires that is not old by this broker's clock.
//
// The state machine knows the topics of a regular expression only by the target. While that is missing, their offsets
// look unused, and the expiry is left to the next check.
func (t *term) expiry() *ExpireOffsets {
	if checked := t.c.cfg.ClockChecked; checked != nil && !checked() {
		return nil
	}
	wall := t.c.now()
	if _, jumped := t.c.cfg.Guard.Believe(wall, time.Now()); jumped > 0 {
		t.c.logger.Warn("the clock has jumped ahead: offset expiry is paused until the clock is corrected, or for a day",
			"jumped", jumped)
		return nil
	}
	retention := t.c.settings.OffsetsRetention.Milliseconds()
	now, due, unsure := wall.UnixMilli(), false, false
	t.machine.each(func(g *group) {
		due = due || g.idle() || len(g.expired(now, retention)) > 0
		unsure = unsure || g.unresolved() && len(g.expired(now, retention)) > 0
	})
	if !due || unsure {
		return nil
	}
	ahead := max(t.machine.clock.Load()-now, 0)
	return &ExpireOffsets{RetentionMs: retention + ahead}
}

package queue

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// tendEvery is how often to look for messages that were given out too often or have expired, at the most. They are
	// found also where no worker comes.
	tendEvery = time.Second
	// buryAtOnce is how many such messages go to the dead-letter topic at a time.
	buryAtOnce = 1000
	// buryLock is how long such messages are locked while the leader writes them to the dead-letter topic. buryAgain is
	// the pause after that has failed.
	buryLock  = time.Minute
	buryAgain = 10 * time.Second
	// unfitAgain is the pause for a single message, after ErrUnfit.
	unfitAgain = time.Minute
	// savedSlack is how long a saved position stays after its end, as the clocks of brokers differ.
	savedSlack = time.Hour
)

// letter names a message of a group.
type letter struct {
	group  string
	offset record.Offset
}

// tendGroup ends messages that have expired or were given out too often. More of them may then come back from the pages
// of a key, so tendGroup repeats that for up to tendEvery. It returns when to look again, as passExpired does.
func (t *term) tendGroup(name string, log Records) (next int64) {
	for began, more := time.Now(), true; more && time.Since(began) < tendEvery; {
		next, more = t.passExpired(name, log.Offsets()), false
		t.whileBurying(t.Context(), func() {
			for n := buryAtOnce; n == buryAtOnce; more = more || n > 0 {
				n = t.buryDead(name)
			}
		})
		t.s.cfg.Machine.viewFree(name, func(g *group, _ int64) { more = more && len(g.backlogs) > 0 })
	}
	return next
}

// head is what was in front when somebody looked for messages that nobody has had.
type head struct {
	known   bool
	next    record.Offset // of the group
	end     record.Offset // nothing new is there before this offset
	expires int64         // when the first message in front expires; 0: none does
	by      expiry        // the settings that it was found with
}

// expiry are the settings that decide when messages expire, and which of them are in front.
type expiry struct {
	after                time.Duration
	keysOnly, priorities bool
	policy               *Policy
	ttls                 *ttlHistory
	filter               string
}

func (s *Settings) expiry() expiry {
	return expiry{s.Expire, s.KeysOnly, s.Priorities, s.policy, s.ttls, s.Filter.Text()}
}

// saw notes what a pass has come to. Those that give out messages do not get to all that may expire.
func (d *desk) saw(p *pass, err error) {
	h := head{known: err == nil && p.deal.most == 0, next: p.deal.ev.UpTo, end: p.deal.ev.UpTo, expires: p.expires,
		by: p.settings.expiry()}
	if p.blocked && !p.settings.Priorities {
		h.end = math.MaxInt64 // what is behind it has to wait
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.head = h
}

// passExpired has a group go past messages that have expired before anybody came for them. It returns when to look
// again; 0: when there are others.
func (t *term) passExpired(name string, offsets record.Offsets) (next int64) {
	d := t.desk(name)
	d.mu.Lock()
	h, look := d.head, false
	d.mu.Unlock()
	settings := t.s.cfg.Settings(name)
	altered := h.by != settings.expiry()
	t.s.cfg.Machine.viewFree(name, func(g *group, now int64) {
		expired := h.expires > 0 && h.expires <= settings.expiryTime(now)
		old := !h.known || altered || h.next != g.next || offsets.Stable > h.end || expired
		_, turning := g.runningOut(now, &settings)
		look = old && (g.next < offsets.Stable || g.waiting() > 0) || turning > 0 || g.nearing(now+pageAhead.Milliseconds())
		if _, found := g.expiredPage(now, &settings); found {
			look = true
		}
	})
	if look {
		if _, err := t.take(t.Context(), TakeRequest{Group: name, MaxBytes: 1}); err != nil {
			return math.MaxInt64
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.head.expires
}

// whileBurying calls f with t.burying held, unless ctx ends first.
func (t *term) whileBurying(ctx context.Context, f func()) {
	select {
	case t.burying <- struct{}{}:
		t.began.Store(time.Now().UnixNano())
		defer func() {
			t.began.Store(0)
			<-t.burying
		}()
		f()
	case <-ctx.Done():
	}
}

// SweepWait is how long a worker should wait for dead letters to be written, as their topic may have no leader.
const SweepWait = 500 * time.Millisecond

// Sweep writes a group's dead letters now. It waits for that until ctx ends, and what has begun goes on afterwards.
// What fails is left to tend. Sweep does not wait behind a burial that has taken SweepWait already.
func (s *Service) Sweep(ctx context.Context, name string) {
	t, err := s.lead()
	if err != nil {
		return
	}
	if began := t.began.Load(); began != 0 && time.Since(time.Unix(0, began)) >= SweepWait {
		return
	}
	done := make(chan struct{})
	err = t.start(func() {
		defer close(done)
		t.whileBurying(ctx, func() {
			if t.confirm(t.Context()) == nil {
				t.buryDead(name)
			}
		})
	})
	if err != nil {
		return
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// buryDead moves messages that nobody gets again to the dead-letter topic, if there is one, and ends them. It takes
// them first, as a worker would, so that nobody else can settle them meanwhile. It returns how many it has tried.
// The caller holds t.burying.
func (t *term) buryDead(name string) int {
	if time.Since(t.refused[name]) < buryAgain {
		return 0
	}
	current := t.policyCurrent(name)
	settings := t.s.cfg.Settings(name)
	if !current && settings.DeadLetter == "" {
		return 0
	}
	ev := &Take{Group: name, Dead: settings.Order && !settings.KeysOnly}
	found := t.findDead(name, &settings)
	for _, d := range found {
		ev.Give = append(ev.Give, Give{Offset: d.offset, LockMs: buryLock.Milliseconds()})
	}
	if len(ev.Give) == 0 {
		return 0
	}
	end, open := t.s.gate.TryBegin()
	if !open {
		return 0
	}
	defer end()
	ctx, cancel := context.WithTimeout(t.Context(), buryLock/2)
	defer cancel()
	res, err := t.propose(ctx, ev)
	if err != nil {
		return 0
	}
	settle := &Settle{Group: name}
	var dead []Settlement
	for i, given := range res.Given {
		if given.Turn > 0 {
			item := Item{Offset: ev.Give[i].Offset, Turn: given.Turn, Verb: Accept, Strict: true}
			settle.Items = append(settle.Items, item)
			dead = append(dead, Settlement{Item: item, Reject: true, Reason: found[i].reason})
		}
	}
	var failed error
	t.stalls.begin(name)
	for i, err := range t.bury(ctx, name, settings, dead, 1, moves.Move{}) {
		if err != nil {
			settle.Items[i].Verb, failed = Return, err
			t.putOff(letter{name, dead[i].Offset}, err)
		}
	}
	if failed != nil {
		t.s.cfg.Logger.Warn("could not write to the dead-letter topic; will retry",
			"partition", t.s.cfg.Partition.Name(), "topic", settings.DeadLetter, "error", failed)
		t.stalls.explain(name, failed)
	} else if !t.hasUnfit(name) {
		t.stalls.end(name)
	}
	if _, err := t.propose(t.Context(), settle); err != nil { // the locks end, and it is done again
		return 0
	}
	return len(dead)
}

// hasUnfit reports whether single dead letters of a group wait for a retry. The caller holds t.burying.
func (t *term) hasUnfit(name string) bool {
	for l := range t.unfit {
		if l.group == name {
			return true
		}
	}
	return false
}

// deadMessage is a message that is due for the dead-letter topic.
type deadMessage struct {
	offset record.Offset
	reason string
}

// findDead returns up to buryAtOnce dead messages, sorted by offset. In an ordered queue they are the oldest ones, so
// that the messages of a key also keep their order from one call to the next. The caller holds t.burying.
func (t *term) findDead(name string, settings *Settings) (found []deadMessage) {
	maps.DeleteFunc(t.unfit, func(_ letter, at time.Time) bool { return time.Since(at) >= unfitAgain })
	t.s.cfg.Machine.viewFree(name, func(g *group, now int64) {
		g.free(now, func(m *message) bool {
			if settings.dead(m, now) && !settings.awaitsReceive(m, now) && t.unfit[letter{name, m.offset}].IsZero() {
				reason := ReasonDeliveries
				if !settings.exhausted(m) || settings.DeadOnReceive && settings.expired(m, now) {
					reason = ReasonExpired
				}
				found = append(found, deadMessage{m.offset, reason})
			}
			return settings.Order || len(found) < buryAtOnce
		})
	})
	slices.SortFunc(found, func(a, b deadMessage) int { return cmp.Compare(a.offset, b.offset) })
	return found[:min(len(found), buryAtOnce)]
}

// putOff has a message wait that could not be written. Its whole group waits, unless the fault is the message's own.
// The caller holds t.burying.
func (t *term) putOff(l letter, err error) {
	if t.refused == nil {
		t.refused, t.unfit = map[string]time.Time{}, map[letter]time.Time{}
	}
	if errors.Is(err, ErrUnfit) {
		t.unfit[l] = time.Now()
	} else {
		maps.DeleteFunc(t.refused, func(_ string, at time.Time) bool { return time.Since(at) >= buryAgain })
		t.refused[l.group] = time.Now()
	}
}

// The reasons of dead letters that no worker has rejected.
const (
	ReasonDeliveries = "deliveries" // given out too often
	ReasonExpired    = "expired"
)

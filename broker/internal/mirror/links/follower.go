package links

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// roundTimeout bounds a round. The next one continues its work.
const roundTimeout = 2 * time.Minute

type syncMode string

const (
	syncReport syncMode = "report" // returns the last outcome
	syncNow    syncMode = "now"    // runs a round
	syncFinal  syncMode = "final"  // runs a round that fails unless every partition and offset could be read
)

type syncRequest struct {
	Link     string
	Revision uint64
	Mode     syncMode
}

// outcome is the result of the latest round, with the time of the latest successful one.
type outcome struct {
	Synced   time.Time
	Error    string
	Refused  bool // trying again cannot help
	Warnings []string
	Skipped  string // a warning that prevents a promotion
	// Lost names the state that copiers could not copy. It prevents a switchover that does not allow the loss.
	Lost []string
	// RecordsOnly is set if the source is Flotilla, and a feature level keeps the copiers from running.
	RecordsOnly bool
}

// follower runs the rounds of one revision of a link, one at a time, so older offsets never replace newer ones.
type follower struct {
	link     *metadata.Mirror
	stop     context.CancelFunc
	done     chan struct{}
	requests chan roundRequest
	last     atomic.Pointer[outcome]
}

type roundRequest struct {
	final bool
	reply chan outcome
}

func (e *Engine) assignFollowers(ctx context.Context, wg *sync.WaitGroup, wanted map[string]*metadata.Mirror) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, f := range e.followers {
		if wanted[name] == nil {
			f.stop()
			delete(e.followers, name)
		}
	}
	for name, m := range wanted {
		old := e.followers[name]
		if old != nil && old.link.Revision == m.Revision {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		f := &follower{link: m, stop: stop, done: make(chan struct{}), requests: make(chan roundRequest)}
		f.last.Store(&outcome{})
		if old != nil {
			f.last.Store(old.last.Load())
		}
		e.followers[name] = f
		wg.Go(func() {
			defer close(f.done)
			if old != nil {
				old.stop()
				<-old.done
			}
			if m.Mode() == metadata.MirrorFollowing && m.State != mirror.Paused {
				e.follow(ctx, f)
			}
		})
	}
}

// awaitConnection tries to connect until ctx ends, because a missing secrets key may be added at any time.
func (e *Engine) awaitConnection(ctx context.Context, f *follower) (remote, error) {
	for logged := false; ; logged = true {
		link := f.link
		if m := e.state().Mirrors[link.Name]; m != nil && m.Revision == link.Revision {
			link = m // a rotation of the key keeps the revision
		}
		src, err := e.connect(link)
		if err == nil {
			return src, nil
		}
		if !logged {
			e.route.Logger.Warn("a mirror cannot connect to its source; will retry", "mirror", link.Name, "error", err)
		}
		failed := outcome{Synced: f.last.Load().Synced, Error: err.Error(), Refused: true}
		f.last.Store(&failed)
		select {
		case <-ctx.Done():
			return remote{}, ctx.Err()
		case req := <-f.requests:
			req.reply <- failed
		case <-time.After(e.cfg.SyncEvery):
		}
	}
}

func (e *Engine) follow(ctx context.Context, f *follower) {
	src, err := e.awaitConnection(ctx, f)
	if err != nil {
		return
	}
	defer src.Close()
	backoff := pollEvery
	var schemaToken string
	var memory sync.Map
	for req := (roundRequest{}); ; {
		r := &round{Engine: e, src: src, link: f.link, final: req.final, schemaToken: &schemaToken, memory: &memory}
		panicked := e.route.Contain("mirror "+f.link.Name, func() { err = r.run(ctx) })
		if ctx.Err() != nil {
			return
		}
		slices.Sort(r.warnings)
		last, next := f.last.Load(), outcome{Synced: time.Now(), Warnings: r.warnings, Skipped: orEmpty(r.skipped.Load()),
			Lost: r.lost, RecordsOnly: r.recordsOnly}
		if err = cmp.Or(panicked, err); err != nil {
			next.Synced, next.Error, next.Refused = last.Synced, err.Error(), isRefusal(err)
			next.Warnings = mergeWarnings(r.warnings, last.Warnings)
			next.Lost = mergeWarnings(r.lost, last.Lost)
			next.RecordsOnly = next.RecordsOnly || last.RecordsOnly
			if last.Error == "" {
				e.route.Logger.Warn("a mirror cannot follow its source; will retry", "mirror", f.link.Name, "error", err)
			}
		}
		f.last.Store(&next)
		if req.reply != nil {
			req.reply <- next
		}
		pause := e.cfg.SyncEvery
		if r.postponed.Load() {
			backoff = min(2*backoff, pause)
			pause = backoff
		} else {
			backoff = pollEvery
		}
		select {
		case <-ctx.Done():
			return
		case req = <-f.requests:
		case <-time.After(pause):
			req = roundRequest{}
		}
	}
}

// mergeWarnings keeps the earlier warnings after a failed round, which may have ended before it could repeat them.
// An operator who fails over must still see which topics were never copied.
func mergeWarnings(found, earlier []string) []string {
	for _, w := range earlier {
		if len(found) < maxWarnings && !slices.Contains(found, w) {
			found = append(found, w)
		}
	}
	slices.Sort(found)
	return found
}

func (e *Engine) follower(link string) *follower {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.followers[link]
}

var errNoFollower = api.Errorf(api.CodeControllerNotAvailable, "no controller follows the mirror at the moment")

func (e *Engine) onSync(ctx context.Context, req syncRequest) (outcome, error) {
	f := e.follower(req.Link)
	if f != nil && req.Mode == syncReport {
		return *f.last.Load(), nil
	}
	if f == nil || f.link.Revision != req.Revision {
		return outcome{}, errNoFollower
	}
	requests, reply := f.requests, make(chan outcome, 1)
	for {
		select {
		case requests <- roundRequest{req.Mode == syncFinal, reply}:
			requests = nil
		case out := <-reply:
			return out, nil
		case <-f.done:
			return outcome{}, errNoFollower
		case <-ctx.Done():
			return outcome{}, ctx.Err()
		}
	}
}

func (e *Engine) askController(ctx context.Context, m *metadata.Mirror, mode syncMode) (outcome, error) {
	to := e.route.Metadata.Leader()
	if to == api.NoBroker {
		return outcome{}, errNoFollower
	}
	return methodSync.Call(ctx, e.route.Peers, metadata.ServerAddress(to), syncRequest{m.Name, m.Revision, mode})
}

// sync has the controller run a round that begins after this call.
func (p *promotion) sync(ctx context.Context, mode syncMode) error {
	if err := p.unchanged(p.link); err != nil {
		return err
	}
	out, err := p.askController(ctx, p.link, mode)
	switch {
	case out.Refused:
		return refused("%s", out.Error)
	case out.Skipped != "":
		return refused("%s; correct that, or force the promotion", out.Skipped)
	case out.Error != "":
		return errors.New(out.Error)
	case p.req.Switchover && !p.req.AllowStateLoss && len(out.Lost) > 0:
		return refuseLoss(out.Lost)
	}
	return err
}

func (e *Engine) unchanged(m *metadata.Mirror) error {
	return e.state().CheckMirror(m.Name, m.Revision)
}

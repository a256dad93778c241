package auth

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

// watched has the sessions of calls that go on for long. Other calls have their sessions checked when they begin.
type watched struct {
	mu   sync.Mutex
	open map[*watch]struct{}
}

type watch struct {
	session api.Session
	end     func()
}

// Watch implements api.Authenticator.
func (a *Authenticator) Watch(s api.Session, end func()) (release func()) {
	if s.Expires.IsZero() && s.Revoked == nil {
		return func() {}
	}
	w := &watch{s, end}
	a.watched.mu.Lock()
	defer a.watched.mu.Unlock()
	a.watched.open[w] = struct{}{}
	return func() {
		a.watched.mu.Lock()
		defer a.watched.mu.Unlock()
		delete(a.watched.open, w)
	}
}

// EndSessions ends the watched sessions that are over. The broker calls it regularly.
func (a *Authenticator) EndSessions() {
	for _, w := range a.watched.removeOver() {
		w.end()
	}
}

// removeOver removes and returns the watches whose sessions are over.
func (ws *watched) removeOver() (over []*watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.open {
		if w.session.Over() {
			over = append(over, w)
			delete(ws.open, w)
		}
	}
	return over
}

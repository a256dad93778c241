package sqs

import (
	"io"
	"net"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/internal/panics"
)

const (
	// bodyMax is the longest request: a batch of 1 MiB may need six bytes for each of its own.
	bodyMax = 8 << 20
	// bodiesMax bounds what requests of all connections hold in memory. Beyond it, new requests wait, and those
	// that are half read are refused.
	bodiesMax = 256 << 20
	// strangersMax bounds the same for connections that have not shown yet who is at their other end.
	strangersMax = 64 << 20
	// bodyStep is how much of a request is read at first.
	bodyStep = 4 << 10
)

// bodies reads requests and bounds the memory that they take. What a client announces costs nothing: the memory of a
// request doubles as its bytes arrive.
//
// A signature is of the whole request, so a request has to be read before it is known who sends it. Strangers have
// memory of their own for that: they take none from callers who are known. When their memory is used up, the
// connection whose request has been on its way for longest is closed. So whoever sends at an ordinary pace gets
// through, however many others send slowly.
type bodies struct {
	known *semaphore.Weighted

	mu        sync.Mutex
	most      int // strangersMax
	held      int
	strangers []*stranger // the oldest first
}

// stranger is a request whose sender is not known yet.
type stranger struct {
	conn net.Conn
	held int
}

func newBodies() *bodies { return &bodies{known: semaphore.NewWeighted(bodiesMax), most: strangersMax} }

// read returns a request's body, whose length must be known, once check has found out who sends it. release is to be
// called when the body is not needed any more.
func (b *bodies) read(r *http.Request, check func(body []byte) error) (body []byte, release func(), err error) {
	n := r.ContentLength
	if n < 0 || n > bodyMax {
		return nil, nil, malformed.errorf("The request must have a Content-Length of at most %d bytes.", bodyMax)
	}
	held := int64(0)
	release = func() { b.known.Release(held) }
	hold := func(more int) error {
		// A request waits only while it holds nothing. Else requests could wait for one another.
		if held == 0 && b.known.Acquire(r.Context(), int64(more)) != nil || held > 0 && !b.known.TryAcquire(int64(more)) {
			return unavailable.errorf("The broker is temporarily short of request memory: try again.")
		}
		held += int64(more)
		return nil
	}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok && c.isStranger() {
		if body, err = b.readStranger(r.Body, int(n), c, check); err == nil {
			err = hold(len(body))
		}
	} else {
		panics.Cleanup(func() { body, err = readInSteps(r.Body, int(n), hold, check) }, release)
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return body, release, nil
}

func endedEarly(err error) error { return malformed.errorf("The request body is incomplete: %v", err) }

// readInSteps reads n bytes and checks them. It calls hold before it takes more memory.
func readInSteps(
	from io.Reader, n int, hold func(more int) error, check func(body []byte) error,
) (body []byte, err error) {
	for len(body) < n {
		have, room := len(body), min(max(2*len(body), bodyStep), n)
		if err := hold(room - have); err != nil {
			return nil, err
		}
		body = append(make([]byte, 0, room), body...)[:room]
		if _, err := io.ReadFull(from, body[have:]); err != nil {
			return nil, endedEarly(err)
		}
	}
	return body, check(body)
}

func (b *bodies) readStranger(from io.Reader, n int, nc net.Conn, check func(body []byte) error) ([]byte, error) {
	s := &stranger{conn: nc}
	b.mu.Lock()
	b.strangers = append(b.strangers, s)
	b.mu.Unlock()
	defer b.forget(s)
	return readInSteps(from, n, func(more int) error {
		if !b.hold(s, more) {
			return endedEarly(net.ErrClosed)
		}
		return nil
	}, check)
}

// hold counts more bytes for a stranger. If that is too much, it closes the oldest connections; false: this one, too.
func (b *bodies) hold(s *stranger, n int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.strangers, s) {
		return false
	}
	s.held += n
	b.held += n
	for b.held > b.most {
		_ = b.strangers[0].conn.Close()
		b.drop(0)
	}
	return slices.Contains(b.strangers, s)
}

func (b *bodies) forget(s *stranger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.strangers, s); i >= 0 {
		b.drop(i)
	}
}

func (b *bodies) drop(i int) {
	b.held -= b.strangers[i].held
	b.strangers = slices.Delete(b.strangers, i, i+1)
}

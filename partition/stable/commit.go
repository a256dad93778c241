package stable

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	spaceRetryMin = 50 * time.Millisecond
	spaceRetryMax = 2 * time.Second
)

// write is a change that somebody waits for.
type write struct {
	change
	patient bool       // waits for space instead of failing
	done    chan error // receives once
}

func set(id transport.GroupID, key string, value []byte) *write {
	return &write{change: change{group: id, key: key, value: append([]byte{}, value...)}}
}

func clearAll(id transport.GroupID) *write { return &write{change: change{group: id}} }

func backoff(attempt int) time.Duration {
	return min(spaceRetryMin<<min(attempt, 10), spaceRetryMax)
}

// write queues writes and waits until they are durable, all in one commit, or have failed, or giveUp closes
// (ErrClosed). Writes that were given up may still become durable, before any later ones.
func (s *Store) write(giveUp <-chan struct{}, writes ...*write) error {
	queued, err := s.enqueue(writes)
	if len(queued) == 0 {
		return err
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	for _, w := range queued {
		select {
		case e := <-w.done:
			if err == nil {
				err = e
			}
		case <-giveUp:
			return ErrClosed
		}
	}
	return err
}

// enqueue returns those that there is something to wait for: a value may be durable already, or never will be.
func (s *Store) enqueue(writes []*write) (queued []*write, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range writes {
		switch {
		case s.err != nil:
			return nil, s.err
		case s.closed:
			return nil, ErrClosed
		case len(queued) > 0 || s.pending[w.group] > 0 || !s.isDurable(w.change):
			queued = append(queued, w)
		}
	}
	for _, w := range queued {
		w.done = make(chan error, 1)
		s.pending[w.group]++
	}
	s.queue = append(s.queue, queued...)
	return queued, nil
}

func (s *Store) isDurable(c change) bool {
	if c.key == "" {
		return len(s.values[c.group]) == 0
	}
	old, ok := s.values[c.group][c.key]
	return ok && bytes.Equal(old, c.value) || s.isOldTerm(c)
}

// run commits what gathers, all of it at once.
func (s *Store) run() {
	defer close(s.done)
	defer s.refuseRest()
	attempt := 0
	for {
		runtime.Gosched() // goroutines that are ready to run may have writes, too
		batch := s.takeQueue()
		if len(batch) == 0 {
			select {
			case <-s.wake:
				continue
			case <-s.stop:
				if batch = s.takeQueue(); len(batch) == 0 {
					return
				}
			}
		}
		err := s.commit(batch)
		switch {
		case err == nil:
			attempt = 0
			s.stored(batch)
		case errors.Is(err, ErrNoSpace):
			s.log.Warn("no space for terms and votes, waiting", "path", s.opts.Path, "error", err)
			s.putBack(batch, err)
			if !s.sleep(s.pause(attempt)) {
				return
			}
			attempt++
		default:
			s.fail(batch, err)
			return
		}
	}
}

func (s *Store) takeQueue() []*write {
	s.mu.Lock()
	defer s.mu.Unlock()
	batch := s.queue
	s.queue = nil
	return batch
}

// stored makes a committed batch visible, then tells the writers.
func (s *Store) stored(batch []*write) {
	s.mu.Lock()
	for _, w := range batch {
		s.keep(w.change)
		s.settleLocked(w)
	}
	s.mu.Unlock()
	for _, w := range batch {
		w.done <- nil
	}
}

func (s *Store) settleLocked(w *write) {
	if s.pending[w.group]--; s.pending[w.group] == 0 {
		delete(s.pending, w.group)
	}
}

// putBack keeps the patient writes for the next attempt, in their place before later ones, and refuses the others.
func (s *Store) putBack(batch []*write, cause error) {
	s.mu.Lock()
	var keep, refuse []*write
	for _, w := range batch {
		if w.patient {
			keep = append(keep, w)
			continue
		}
		refuse = append(refuse, w)
		s.settleLocked(w)
	}
	s.queue = append(keep, s.queue...)
	s.mu.Unlock()
	for _, w := range refuse {
		w.done <- cause
	}
}

// sleep returns false when the store closes.
func (s *Store) sleep(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.stop:
		return false
	}
}

// fail ends the store for good.
func (s *Store) fail(batch []*write, cause error) {
	err := fmt.Errorf("%s: %w: %w", s.opts.Path, ErrFailed, cause)
	s.log.Error("cannot store terms and votes", "error", err)
	s.mu.Lock()
	s.err = err
	s.mu.Unlock()
	for _, w := range batch {
		w.done <- err
	}
	if s.opts.OnFailure != nil {
		s.opts.OnFailure(err)
	}
}

// refuseRest ends the writes that were still queued when run ended. enqueue lets no more in: closed or err is set.
func (s *Store) refuseRest() {
	err := s.Err()
	if err == nil {
		err = ErrClosed
	}
	for _, w := range s.takeQueue() {
		w.done <- err
	}
}

// commitFile stores a batch in one commit.
func (s *Store) commitFile(batch []*write) error {
	changes := make([]change, len(batch))
	for i, w := range batch {
		changes[i] = w.change
	}
	return s.file.commit(changes, s.all)
}

// all is everything that is stored.
func (s *Store) all() []change {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []change
	for id, kv := range s.values {
		for key, value := range kv {
			out = append(out, change{id, key, value})
		}
	}
	return out
}

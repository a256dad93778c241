package volatile

import (
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// deadBatch is the number of dead letters that are routed together.
const deadBatch = 256

// death is a dead letter. It counts against the budget until it is routed.
type death struct {
	*entry
	reason mq.DeathReason
	from   *mq.Queue
}

func (s *Store) deadLetter(e *entry, reason mq.DeathReason) {
	if s.queue.Settings.DeadLetterExchange == nil {
		s.free(e)
		return
	}
	if s.dead = append(s.dead, death{e, reason, s.queue}); len(s.dead) == 1 {
		s.cfg.Go(func() {
			for batch := s.nextDead(0); len(batch) > 0; batch = s.nextDead(len(batch)) {
				s.route(batch)
			}
		})
	}
}

// nextDead frees the dead letters that were routed, and returns the next ones that can go together.
func (s *Store) nextDead(routed int) []death {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.dead[:routed] {
		s.free(d.entry)
	}
	clear(s.dead[:routed])
	if s.dead = s.dead[routed:]; len(s.dead) == 0 {
		s.dead = nil
	}
	n := 0
	for n < min(len(s.dead), deadBatch) && s.dead[n].reason == s.dead[0].reason && s.dead[n].from == s.dead[0].from {
		n++
	}
	return s.dead[:n]
}

// toRetry leaves out the dead letters that are stored, and those without a route, which would block all later ones.
func toRetry(messages []*mq.Message, outcomes mq.Outcomes) (failed []*mq.Message) {
	for i, err := range outcomes {
		if err != nil && !errors.Is(err, mq.ErrNoRoute) {
			failed = append(failed, messages[i])
		}
	}
	return failed
}

// route retries until the dead letters are stored or refused, or their queue is deleted.
func (s *Store) route(batch []death) {
	messages := make([]*mq.Message, len(batch))
	for i, d := range batch {
		messages[i] = d.message
	}
	for pauses := wake.NewBackoff(50*time.Millisecond, 5*time.Second); ; {
		err := s.cfg.DeadLetters.DeadLetter(s.cfg.Context, batch[0].from, batch[0].reason, messages, moves.Move{})
		if err == nil || mq.RefusalOf(err) != 0 {
			return
		}
		if outcomes, partial := errors.AsType[mq.Outcomes](err); partial {
			messages = toRetry(messages, outcomes)
		}
		if len(messages) == 0 {
			return
		}
		select {
		case <-time.After(pauses.NextBackOff()):
		case <-s.done:
			return
		case <-s.cfg.Context.Done():
			return
		}
	}
}

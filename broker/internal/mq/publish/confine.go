package publish

import (
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// confinementWarningPause is the shortest time between two warnings of withheld dead letters.
const confinementWarningPause = 10 * time.Second

// confine removes the destinations of a dead letter that the author of its route could not write to. If none is left,
// a durable queue gets an error with mq.ErrNoRoute, and so keeps the dead letter.
func (s *Service) confine(from *mq.Queue, to []mq.Destination) ([]mq.Destination, error) {
	if !s.confines(from) {
		return to, nil
	}
	first := slices.IndexFunc(to, s.needsACL)
	if first < 0 {
		return to, nil
	}
	topic := to[first].Queue.Topic
	to = slices.DeleteFunc(to, s.needsACL)
	s.warnOfConfinement(from, topic)
	if len(to) == 0 && from.Topic != "" {
		return to, fmt.Errorf("%w: whoever set the route had no ACL to write to topic %q", mq.ErrNoRoute, topic)
	}
	return to, nil
}

func (s *Service) confines(from *mq.Queue) bool {
	if from.Settings.ConfineDeadLetters {
		return true
	}
	return from.HasJMSDeadLetters() && s.cfg.Authority != nil && s.cfg.Authority() != nil
}

func (s *Service) needsACL(d mq.Destination) bool {
	stored := s.topicOf(addressOf(d.Queue))
	return d.Queue.IsPlainTopic() || stored != nil && topicrules.StoresMQTT(stored.Name, stored.Settings)
}

func (s *Service) warnOfConfinement(from *mq.Queue, topic string) {
	s.confinedCopies.Add(1)
	now, after := time.Now(), s.confinedAfter.Load()
	if now.UnixNano() < after {
		return
	}
	if won := s.confinedAfter.CompareAndSwap(after, now.Add(confinementWarningPause).UnixNano()); won {
		withheld := s.confinedCopies.Swap(0)
		s.cfg.Route.Logger.Warn("withheld dead letters from a topic, because whoever set their route had no ACL for it",
			"vhost", from.Name.VHost, "queue", from.Name.Name, "topic", topic, "since_last_warning", withheld)
	}
}

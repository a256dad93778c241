package volatile

import "github.com/flotilla-log/flotilla/broker/rate"

// Meter implements mq.Store.
func (s *Store) Meter() *rate.Meter { return &s.meter }

// Rates implements mq.Store.
func (s *Store) Rates() rate.Readings { return s.meter.Read() }

func (s *Store) countArrival(e *entry) {
	tally := s.meter.Tally()
	tally.Add(rate.Published, 1)
	tally.Add(rate.PublishedBytes, e.size)
}

// BodyBytes returns the sizes of the bodies of the ready and of the locked messages.
func (s *Store) BodyBytes() (ready, locked int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.locked {
		locked += int64(len(e.message.Body))
	}
	return s.readyBytes, locked
}

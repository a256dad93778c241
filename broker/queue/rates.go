package queue

import "github.com/flotilla-log/flotilla/broker/rate"

// meterCharge is the memory of a group's meter and of its entry in term.meters.
const meterCharge = rate.MeterBytes + 64

// Meter returns where a group's deliveries and acknowledgements are counted during this term. The callers of Take and
// Settle count them, because only they can tell a consumer from a purge. Meter returns nil if this broker does not
// lead, or if there is no such group.
func (s *Service) Meter(name string) *rate.Meter {
	t := s.cfg.Machine.leader.Load()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.meters[name]
	if m == nil && (name == "" || s.Begun(name)) {
		if t.meters == nil {
			t.meters = map[string]*rate.Meter{}
		}
		m = new(rate.Meter)
		t.meters[name] = m
		t.account.Add(meterCharge)
	}
	return m
}

// Rates returns the readings of a group's Meter, together with the records that have entered the partition. Those
// include the records that the group's filter rejects.
func (s *Service) Rates(name string) rate.Readings {
	t := s.cfg.Machine.leader.Load()
	if t == nil {
		return nil
	}
	readings := t.knownMeter(name).Read()
	if s.cfg.Inflow == nil {
		return readings
	}
	return readings.Plus(s.cfg.Inflow())
}

func (t *term) knownMeter(name string) *rate.Meter {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meters[name]
}

// dropMeter follows the removal of a group.
func (t *term) dropMeter(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.meters[name] != nil {
		delete(t.meters, name)
		t.account.Add(-meterCharge)
	}
}

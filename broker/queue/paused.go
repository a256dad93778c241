package queue

// While Settings.Paused is set, a group's workers get no messages. Settlements, expiry and length limits go on. Waiting
// receivers poll as they do for a mirror, so a resume needs no notification that could be missed.

// holdsBack reports whether a pause applies to a request. One for no messages only passes those that nobody gets.
func (s *Service) holdsBack(req *TakeRequest) bool {
	return req.Max > 0 && !req.Purge && s.cfg.Settings(req.Group).Paused
}

// end says that no consumer waits.
func (d *demand) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.since = 0
}

package moves

// Move connects the source of a list of messages with the code that stores them. The zero value is for a source that
// only needs the outcomes at the end.
type Move struct {
	Gate *Gate // which the move has passed
	// OnReport implements Report. Any goroutine may call it.
	OnReport func(stored []int, waitsFor error) (removed bool)
}

// Interrupted reports whether the move should finish the messages that it has begun to store, and leave the others.
func (m Move) Interrupted() bool {
	if m.Gate == nil {
		return false
	}
	m.Gate.mu.Lock()
	defer m.Gate.mu.Unlock()
	return m.Gate.pauses > 0 || m.Gate.stopped
}

// Extend makes a move in progress last at least until end is called.
func (m Move) Extend() (end func()) {
	if m.Gate == nil {
		return func() {}
	}
	m.Gate.mu.Lock()
	defer m.Gate.mu.Unlock()
	return m.Gate.add()
}

// Report tells the source the indexes of messages that are stored, and why others wait, if any do. It returns whether
// the source has removed the stored ones. A message may be reported twice, and still needs its outcome at the end.
func (m Move) Report(stored []int, waitsFor error) (removed bool) {
	return m.OnReport != nil && m.OnReport(stored, waitsFor)
}

// Part returns the Move for the list of the messages with these indexes.
func (m Move) Part(indexes []int) Move {
	return Move{m.Gate, func(stored []int, waitsFor error) bool {
		inWhole := make([]int, len(stored))
		for i, at := range stored {
			inWhole[i] = indexes[at]
		}
		return m.Report(inWhole, waitsFor)
	}}
}

// Stored returns the indexes of the outcomes that are nil.
func Stored(outcomes []error) (indexes []int) {
	for i, err := range outcomes {
		if err == nil {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

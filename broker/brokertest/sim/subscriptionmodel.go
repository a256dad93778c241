package sim

import (
	"fmt"
	"slices"
)

// fate is what a subscription has to do with a message.
type fate int

const (
	pending fate = iota // it must be delivered
	settled             // it must not be delivered: it was accepted, purged or skipped by a seek
	inDoubt             // its acknowledgement failed
	unsent              // its send failed, so it may appear at any time
)

// subscription is the model of one subscription. Messages are numbered in the order in which they were sent.
type subscription struct {
	name   string
	fates  []fate   // by message
	purges []string // the IDs of the purges that have succeeded
}

// moveTo settles the messages before first, and makes the others pending.
func (s *subscription) moveTo(first int) {
	for i, f := range s.fates {
		switch {
		case f == unsent:
		case i < first:
			s.fates[i] = settled
		default:
			s.fates[i] = pending
		}
	}
}

// delivered checks a delivery, and records whether its acknowledgement succeeded.
func (s *subscription) delivered(message int, accepted bool) error {
	switch {
	case message < 0 || message >= len(s.fates):
		return fmt.Errorf("subscription %q delivered message %d, which was never sent", s.name, message)
	case s.fates[message] == settled:
		return fmt.Errorf("subscription %q delivered message %d, which was accepted, purged or skipped", s.name, message)
	case s.fates[message] == unsent:
	case accepted:
		s.fates[message] = settled
	default:
		s.fates[message] = inDoubt
	}
	return nil
}

// drained returns an error if a message has yet to be delivered.
func (s *subscription) drained() error {
	if i := slices.Index(s.fates, pending); i >= 0 {
		return fmt.Errorf("subscription %q has not delivered message %d", s.name, i)
	}
	return nil
}

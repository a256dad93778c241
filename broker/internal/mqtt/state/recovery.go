package state

// Recover follows the loss of the latest commands in a recovery from a lost quorum. It needs feature.Recovery.
//
// It ends all leases, because their brokers have seen outcomes and events that the state lacks. It also forgets the
// packet IDs of QoS 2 publications. Their releases may be lost, and a new message with such an ID would be discarded.
type Recover struct{}

func (*Recover) fields(*Codec) {}

func (*Recover) apply(s step) Outcome {
	for _, id := range sortedKeys(s.Leases) {
		s.endLease(id, s.nowMs)
	}
	for _, id := range sortedKeys(s.Sessions) {
		x := s.Sessions[id]
		x.Inbound = nil
		s.account(x)
	}
	return Done
}

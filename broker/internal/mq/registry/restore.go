package registry

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// AfterRestore implements partition.RestoredMachine. It ends the leases of the old cluster's brokers, and with them
// their in-memory queues. Publishes that are routed to such a queue would otherwise fail until its lease expires.
func (m *Machine) AfterRestore(func(producerID int64, number uint64) bool) error {
	return m.Rewrite(func(s *state) {
		for _, epoch := range slices.Sorted(maps.Keys(s.leases)) {
			owner := mq.Owner{Broker: s.leases[epoch].broker, Epoch: epoch}
			s.apply([]Command{{Verb: endLease, Entry: Entry{Key: leaseKey(owner.Broker), Owner: owner}}})
		}
	})
}

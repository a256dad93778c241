// Package txn coordinates transactions: Kafka's protocol for them (KIP-98, and KIP-890 part 2), with all of its state
// replicated.
//
// Three layers, as in package group:
//
//   - The step core (producer, Event, step) is pure: it changes one transactional ID by one event and says what
//     happened.
//   - Machine keeps all transactional IDs of one coordinator partition. It runs on every replica.
//   - Coordinator serves producers on the partition's leader. It keeps the timeouts, and has the partitions of a
//     transaction told what was decided.
//
// docs/internals/coordinators.md has the states and the path of a transaction.
package txn

// Package dispatch runs Pulsar's subscriptions at the leader of each partition. It implements pulsar.Operations.
// docs/internals/pulsar.md describes producers, and what scheduled messages cost.
//
// # The problem
//
// Consumers acknowledge single messages in any order, and a subscription may share its messages among them by turn or
// by key. A quorum write for each delivery or acknowledgement would bound the rate. So only the set of acknowledged
// offsets is replicated (package cursor), and it is written late. Consumers, permits, deliveries and non-durable
// subscriptions are in the leader's memory. A new leader delivers all that is unacknowledged again.
//
// # The parts
//
//	leader        is one term of a partition. It begins with the first request, so an unused partition has none
//	subscription  has the acknowledged offsets, the consumers and the items
//	entry         is what a producer sent at once. Its ID is its first offset, and each of its messages is a record
//	window        is a decoded part of the log
//	item          is an entry that was read and is not fully acknowledged
//	outbox        has the entries that wait for a consumer's next call of Next
//
// # The steps of a delivery
//
//  1. A round of the dispatcher says which windows it needs, and the dispatcher reads them (dispatcher.go).
//  2. The next round first delivers queued items: those that consumers have returned, and scheduled ones that are due.
//     Then it takes new entries, while a consumer has permits. Each goes to an outbox, or becomes a queued item.
//  3. The front end takes the outbox with Next.
//  4. An acknowledgement changes the subscription in memory, and removes the items that it completes (ack.go).
//  5. After flushDelay, or at once if a client waits for a receipt, one command writes the new acknowledgements of all
//     subscriptions (leader.go).
//
// # Invariants
//
//  1. The replicated cursor never counts a message as acknowledged before the leader's memory does. A change of leader
//     may therefore repeat a message, but skips none. Offsets without a message, such as aborted or deleted ones, count
//     as acknowledged. pager.go has the invariants of scheduled messages.
//  2. For a durable subscription, a receipt reports success only when the acknowledgement is replicated.
//  3. Whoever writes a cursor holds leader.control. A creation, seek or deletion is replicated before it changes the
//     memory. A seek or deletion also closes the consumers and drops the unsaved acknowledgements, so none from before
//     it is written after it.
//  4. In a Shared or Key_Shared subscription, each entry before subscription.next is acknowledged, is in a page, or is
//     an item. An item has at most one owner. The items of a consumer that closes are queued again.
//  5. Unless its consumers allow any order, a Key_Shared subscription moves a key only when the key is idle. Its items
//     are parked until the previous consumer has acknowledged or returned the ones that it has. Other keys go on.
//  6. An Exclusive or Failover subscription has one active consumer, and queues nothing. It keeps the order by starting
//     again at the first unacknowledged message, after a request for redelivery or a change of that consumer.
//  7. A subscription reads only committed records, up to the last stable offset. transactions.go and
//     pending.go have the rules for acknowledgements in transactions, and sequences.go those for sends.
//
// # Goroutines
//
// Each leader has one goroutine in write, which also sends the receipts. Each subscription has one in dispatch while it
// has consumers. All end with the term. The consumer's methods run on the goroutines of the front end.
//
// One goroutine per broker enforces the policies (enforce.go), and a compaction has one in its term (compact.go).
//
// The lock order is policyState.lock, leader.control, subscription.mu, leader.mu. Nobody reads records or proposes a
// command while holding subscription.mu, so a slow disk or quorum blocks only the calls that need it.
package dispatch

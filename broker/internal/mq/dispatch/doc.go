// Package dispatch delivers the messages of AMQP and JMS queues to their consumers. It implements mq.Consuming and
// mq.Homes. docs/internals/messaging.md shows its place among the other packages of mq.
//
// # The problem
//
// A consumer's connection may be at any broker, but one broker must choose among all consumers of a queue. A consumer
// holds a message until it settles it or disconnects, however long that takes, and also while the queue's leader
// changes. A durable store replicates that a message is locked, but not who has it. So a new leader has to learn the
// consumers and their messages from the other brokers, while deliveries and acknowledgements are still on their way.
//
// # The parts
//
// Nothing in this package is replicated.
//
//	home        runs a queue at the broker that has its mq.Store, and chooses the consumer for each message
//	proxy       stands for a queue at a broker whose connections use it
//	consumer    is a consumer or a single get, as its proxy knows it
//	member      is the same, as the home knows it
//	attachment  is one registration of a proxy at a home, with its members
//	merger      joins the consumers at the partitions of a queue, each of which has its own home (parts.go)
//	link        carries the frames of all queues between two brokers, or from a broker to itself
//
// # The steps of a delivery
//
//  1. The home adds up what its members can take, and asks the store to lock that many messages (deliver.go). With
//     selectors or message groups, it gives the store a plan that picks them (plan.go).
//  2. The home gives the messages to the members in turn, notes their tokens, and sends them to the proxies.
//  3. A proxy notes the tokens too, and calls the consumer's mq.Receiver (consumer.go).
//  4. The client settles a message. The proxy numbers the settlement, keeps it, and sends it to the home.
//  5. The home returns the member's credit at once, and adds the settlement to the store's next round (settle.go).
//  6. After that round, the home reports the number as stored, and the proxy forgets the settlement.
//
// # The steps of a recovery
//
//  1. A new home inherits the store's locks, and recalls every broker that may have consumers (recovery.go).
//  2. Each proxy attaches with all that it knows: consumers, their tokens, and the settlements that are not stored.
//  3. When each of those brokers has answered or counts as lost, the home requeues the locks that nobody has claimed.
//
// After a gap in a link, the proxies that use it repeat step 2 at the same home. The home then returns the messages
// that it has sent and that the proxy does not claim, because they never arrived.
//
// # Invariants
//
//  1. Each token that a home has from its store is in one place: with a Take that has not been distributed, with one
//     member, among the unclaimed locks, or in a round of settlements. A claim or a settlement first removes the token
//     from its place, so a repeated one has no effect.
//  2. A proxy keeps a settlement until a home reports it as stored, or the queue is closed for good. A change of leader
//     therefore loses no acknowledgement of a broker that answers the recall.
//  3. A link passes on frames once and in order, or it begins a new session. Both ends then drop or renew the
//     attachments that use it, so nobody has to repair the loss of a single frame.
//  4. A proxy has one attachment at a time, and ignores frames for its earlier ones. It follows no recall from a lower
//     Raft term than it has seen, and a home refuses an attachment from a higher term than its own.
//  5. No Take begins while a requeued message waits for the store. If the home takes messages back, or a consumer that
//     has ended requeues them, the consumers do not get the result of the Take in progress either. A Requeue or Nack
//     by a running consumer may be overtaken by that one Take.
//  6. While inherited locks are unclaimed, a queue delivers nothing if it has selectors, groups or fewer than two
//     consumers, because those messages may have to go first.
//  7. A member gets a message only within its prefetch count and its credit (credit.go). Its window of bytes may be
//     exceeded by one Take, so the proxy also checks the broker's memory when a delivery arrives (window.go).
//  8. Once the home knows that a new consumer can take messages, no earlier plan picks a message that arrives later.
//
// # Goroutines
//
// A home handles frames, timers and results of its store in home.do, which holds home.mu and then starts whatever the
// event has made possible. Dispatcher.Close stops the following goroutines, and Dispatcher.Wait waits for them:
//
//   - One watches the leaders, opens homes, and checks leases and timeouts once a second (watch.go).
//   - One for each link sends its frames. Frames from another broker are handled on the goroutine of its call.
//   - A durable home has one in runTakes while its members can take messages, and one in runRounds while settlements
//     wait. They call the store without home.mu. A volatile store does not block, so it is called with home.mu held.
//   - One for each merger calls its Receiver.
//   - Others do one job: for example, they open a store, retry an attachment, or delete a queue.
//
// A Receiver is called with proxy.delivering held, which orders its calls, and without proxy.mu, so that it can settle.
//
// The lock order is link.receiving, proxy.delivering, merger.mu, proxy.mu or home.mu, Dispatcher.mu, link.mu,
// Dispatcher.life.
package dispatch

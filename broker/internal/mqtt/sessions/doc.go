// Package sessions implements package mqtt. docs/internals/mqtt.md shows its place among the other packages of MQTT,
// and the traces in testdata show the rules of the replicated state.
//
// # The problem
//
// An MQTT session outlasts its connection, and the client may come back at any broker, even while its old connection
// is still open. The session's state lives in one partition, and its messages live in others. Some messages must be
// stored together with a change of that state, although no command can write to two partitions. Most messages need no
// such change, and must not pay for one.
//
// # The parts
//
//	coordinator  leads the partition of mqtt.StateTopic, which replicates package state (coordinator*.go)
//	link         is one broker's lease. It sends commands to the coordinator, and polls for events
//	session      is one connection's side of its session (session*.go)
//	space        is what one tenant's sessions share at a broker, such as the fanout.Hub that reads the log
//
// # The steps of a connection
//
//  1. The connection claims its client ID, and waits for earlier connections to finish (state/handover.go). The reply
//     has the stored subscriptions, positions and packet IDs. The backlog itself stays in the log.
//  2. The session appends most of the client's messages straight to their partitions. A retained message, or one with
//     QoS 2 from a persistent session, enters an outbox in the replicated state instead. So does a will. The
//     coordinator appends the outbox to the partition, and an event tells the session (session_publish.go). If
//     something is bound to amq.topic, the stored message then goes to those queues (crossing.go).
//  3. The front end calls Next for deliveries. It gets the unfinished packets of the previous connection first, then
//     retained messages, and then messages from the log (session_round.go). For a shared subscription, the coordinator
//     reads the log, and assigns offsets to the members in turn (coordinator_shared.go).
//  4. Close saves the positions, waits in the background for the connection's appends, and gives up the session.
//
// # Invariants
//
//  1. At most one connection owns a session, and the state refuses the commands of all others about it. That fences a
//     connection whose lease has expired, or whose session was taken over or deleted.
//  2. A link has one batch in flight, and numbers its batches. So its commands apply in the order of their submission,
//     and a retry applies once. If a batch fails for good, the link ends with all its sessions, and no command follows
//     the gap. A lease never reopens, because its first batch is sent only once. Events stay in the state until a batch
//     acknowledges them, so a new coordinator loses none. A batch that meets a full disk waits (link_fulldisk.go).
//  3. A persistent session replicates a packet ID before it sends the PUBLISH, and the release before the PUBREL. The
//     same command moves its position past the message. Nobody waits for the write of an acknowledgement, so a crash
//     may repeat a packet, but under its old ID. A new connection skips the messages with QoS 0 that the log has.
//  4. A connection's messages use one path at a time: straight to their partitions, or through outboxes. After a
//     failure that makes the client repeat a message, the connection starts no later one.
//  5. The state fixes the contents and the producer epoch of an outbox's batch before anybody appends it. Every
//     coordinator therefore sends the same batch, and the partition stores it once. A restored partition has forgotten
//     its producers, so the coordinator first searches its log (coordinator_restore.go). After a recovery it does
//     that too, and then replaces the producer (coordinator_recovery.go).
//  6. From feature.MQTTOrder on, a connection publishes only when the wills and outbox entries of its client ID are in
//     the log. An eviction cannot recall a direct append that the evicted connection has already sent.
//  7. A subscription begins at offsets that are at least the high watermarks before its SUBACK. It gets a retained
//     message from before them out of the state, and a later one out of the log.
//  8. At most one connection holds a message of a shared subscription. With QoS 1, the message returns to the group if
//     that connection ends before the acknowledgement, so its packet ID is not replicated. With QoS 0 or 2, the
//     message is settled before it is sent.
//
// # Goroutines
//
// A session has no goroutine of its own: the front end calls it. Service.Close ends the following ones and waits:
//
//   - link.run sends the batches and calls their callbacks. link.poll handles events and renews the lease.
//   - Service.maintain follows the metadata, and saves the positions of idle sessions.
//   - Service.publishStatistics updates the topics below $SYS/ (statistics.go).
//   - When a publication ends and others of its session wait, one goroutine starts those.
//   - The hubs read the log.
//
// The coordinator's goroutines end with its term: expire, followMetadata, followLinks, routeWills, dispatch, forward,
// one that asks for the brokers of silent leases, and one for each outbox whose batch is being appended. They read the
// state under the machine's lock, and propose without it.
//
// The lock order is Service.mu, space.sampling, session.loading, session.mu, the hub's lock, link.mu. A link calls back
// without its lock. A session submits its subscriptions and deliveries under session.mu, which gives the commands their
// order.
package sessions

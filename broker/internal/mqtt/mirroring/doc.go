// Package mirroring decides what a mirror copies of MQTT's replicated state, and how. It uses no I/O. Package
// mqttmodule runs the rounds, and the coordinators of both clusters call this package under their state's lock.
//
// # What follows a link
//
// A retained message follows the link of the topic that stores its name. A persistent session or a group follows a link
// if one of the link's topics stores messages for one of its filters. A session without such a filter for any topic
// follows the default topic. A session is copied as a whole, with its positions in the link's partitions.
//
// # The steps of a round
//
//  1. The target sends the Mark of an earlier round. If the source's Journal still has the changes since then, the
//     source answers with the changed items. Otherwise it answers with all items.
//  2. Each Page covers a range of items, in their order. A full page also says that the range has no other items.
//  3. The target translates the positions, and proposes a command for each item that differs from its copy.
//  4. After the last page, the target advances the groups of the earlier pages (Deferred).
//  5. The target keeps its old Mark until the mirror has the records to which the items refer (progress.go).
//
// # Invariants
//
//  1. No position of a copy is beyond the mirror's end, and a group is exported before its members but advances
//     after them. So a failover may repeat a message, but skips none.
//  2. A session is in use in one cluster. During a switchover, the source marks its sessions as mirrored before it
//     exports them, and the target removes its marks only after the promotion.
//  3. A will is copied only from a marked session, so at most one cluster publishes it.
//  4. The packet IDs that await a client's PUBREL are copied only from a marked session. Otherwise an outdated ID
//     would make the target acknowledge a new message without storing it.
//  5. A link changes no session or group that lacks its mark, and no retained message that another topic has stored.
package mirroring

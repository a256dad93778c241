// Package group coordinates consumer groups: Kafka's classic group protocol and the newer one (KIP-848), on which share
// groups and streams groups build. All of a group's state is replicated.
//
// Three layers, each usable without the next:
//
//   - The step core (Event, group and their step functions) is pure: given a group and an event, it changes the group
//     and says what happened. It reads no clock and draws no random number; member IDs and times come with the events.
//   - Machine keeps all groups of one coordinator partition. It is the partition's replicated state machine and runs on
//     every replica: it decodes commands, steps, and writes and reads checkpoints.
//   - Coordinator serves members' calls on the partition's leader. It proposes events, waits for their outcome, and
//     keeps the deadlines of sessions and phases. Deadlines are not replicated: a new leader starts them afresh.
//
// docs/internals/coordinators.md has the states and explains failover; docs/reference/limits.md has the limits.
package group

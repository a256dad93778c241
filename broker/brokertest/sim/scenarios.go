package sim

import (
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// scenarios are schedules with a name. Most of them would show a bug again that was found once, by the simulation, by
// scripts/chaos or by a test. The others have faults that a change of the write path must survive.
//
// The seed of a schedule without one is its place in this list (TestScenarios), so new schedules come last.
var scenarios = []Plan{
	scenario("wipe-leader", fast, Step{At: 500 * milli, Fault: "wipe", Victim: "leader:2", For: 100 * milli}),
	// A producer in backoff with a batch that has lingered long enough: time stands still if it spins.
	scenario("backoff", fast,
		Step{At: 300 * milli, Fault: "restart", Victim: "leader:0", For: 200 * milli},
		Step{At: 1500 * milli, Fault: "kill-all", For: 500 * milli}),
	// A leader loses its power during a sync, when followers have stored the entries already. It comes back without
	// them.
	scenario("unsynced-leader", slow,
		Step{At: 200 * milli, Fault: "slow-power", Victim: "leader:0", For: 800 * milli, Amount: 60},
		Step{At: 1500 * milli, Fault: "slow-power", Victim: "leader:1", For: 600 * milli, Amount: 30},
		Step{At: 2600 * milli, Fault: "slow-power", Victim: "leader:2", For: 600 * milli, Amount: 120},
		Step{At: 3600 * milli, Fault: "slow-power", Victim: "leader:0", For: 400 * milli, Amount: 20}),
	// As unsynced-leader, and then the followers lose what they had not synced, too.
	scenario("unsynced-all", slow,
		Step{At: 300 * milli, Fault: "slow-disk", Victim: "1", For: 3 * second, Amount: 40},
		Step{At: 310 * milli, Fault: "slow-disk", Victim: "2", For: 3 * second, Amount: 40},
		Step{At: 320 * milli, Fault: "slow-disk", Victim: "3", For: 3 * second, Amount: 40},
		Step{At: 900 * milli, Fault: "power-two", Victim: "leader:0", For: 200 * milli},
		Step{At: 2200 * milli, Fault: "power-all", For: 200 * milli},
		Step{At: 3500 * milli, Fault: "power-all", For: 100 * milli}),
	scenario("power-all-often", fast,
		Step{At: 300 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 1300 * milli, Fault: "power-all", For: 50 * milli},
		Step{At: 2200 * milli, Fault: "power-all", For: 300 * milli},
		Step{At: 3900 * milli, Fault: "power-all", For: 100 * milli}),
	// One producer's batches in raft's queue through a cycle of leadership (partition's README, "The rule", 5).
	scenario("leadership-cycle", slow,
		Step{At: 200 * milli, Fault: "isolate-peers", Victim: "leader:0", For: 700 * milli},
		Step{At: 1200 * milli, Fault: "isolate-peers", Victim: "leader:0", For: 500 * milli},
		Step{At: 2000 * milli, Fault: "mute", Victim: "leader:0", For: 600 * milli},
		Step{At: 3000 * milli, Fault: "freeze", Victim: "leader:0", For: 900 * milli},
		Step{At: 4200 * milli, Fault: "flap", Victim: "leader:0", For: 700 * milli}),
	// A deposed leader that does not know it must not say where a partition ends.
	scenario("stale-end", fast,
		Step{At: 300 * milli, Fault: "isolate-peers", Victim: "leader:0", For: 2 * second},
		Step{At: 2800 * milli, Fault: "deafen", Victim: "leader:1", For: 2 * second}),
	scenario("frozen-leader", fast,
		Step{At: 300 * milli, Fault: "freeze", Victim: "leader:0", For: 3 * second},
		Step{At: 3900 * milli, Fault: "freeze", Victim: "coordinator", For: 1500 * milli}),
	// A broker that lost its disk must not vote as the one that it was, whoever else goes down before it is rebuilt.
	scenario("lost-disk-votes", fast,
		Step{At: 500 * milli, Fault: "wipe", Victim: "1", For: 50 * milli},
		Step{At: 700 * milli, Fault: "power", Victim: "leader:0", For: 300 * milli},
		Step{At: 1800 * milli, Fault: "power", Victim: "leader:1", For: 300 * milli},
		Step{At: 2800 * milli, Fault: "wipe", Victim: "1", For: 50 * milli},
		Step{At: 3000 * milli, Fault: "power-all", For: 100 * milli}),
	// A follower that cannot write is not to be given a snapshot, which would empty its log.
	scenario("full-follower", fast,
		Step{At: 200 * milli, Fault: "full-disk", Victim: "2", For: 3 * second},
		Step{At: 2500 * milli, Fault: "power", Victim: "leader:0", For: 500 * milli},
		Step{At: 3600 * milli, Fault: "power-all", For: 100 * milli}),
	// A follower of the metadata group that could not write, and lacks entries by the time it can: its leader has to go
	// back to where it is.
	scenario("full-metadata", [2]int{1, 9},
		Step{At: 137 * milli, Fault: "full-disk", Victim: "3", For: 1058 * milli},
		Step{At: 241 * milli, Fault: "slow-disk", Victim: "3", For: 2 * second, Amount: 29},
		Step{At: 763 * milli, Fault: "delay", Victim: "1", For: 2458 * milli, Amount: 212},
		Step{At: 806 * milli, Fault: "slow-power", Victim: "leader:0", For: 560 * milli, Amount: 16},
		Step{At: 881 * milli, Fault: "wipe", Victim: "1", For: 102 * milli}),
	// A disk that fails a sync keeps showing what it never wrote; the power failure afterwards shows the truth.
	scenario("lying-disk", slow,
		Step{At: 300 * milli, Fault: "fail-sync", Victim: "leader:0", For: 700 * milli},
		Step{At: 1600 * milli, Fault: "power", Victim: "leader:0", For: 100 * milli},
		Step{At: 2500 * milli, Fault: "fail-sync", Victim: "2", For: 500 * milli},
		Step{At: 3300 * milli, Fault: "power-all", For: 100 * milli}),
	scenario("rot", fast,
		Step{At: 1500 * milli, Fault: "flip", Victim: "2", Amount: 3},
		Step{At: 2000 * milli, Fault: "power", Victim: "2", For: 300 * milli},
		Step{At: 3000 * milli, Fault: "flip-down", Victim: "2", For: 300 * milli, Amount: 3},
		Step{At: 4000 * milli, Fault: "delete-down", Victim: "2", For: 200 * milli, Amount: 2}),
	scenario("echo", fast,
		Step{At: 100 * milli, Fault: "echo", For: 4 * second, Amount: 60},
		Step{At: 1000 * milli, Fault: "reset", Victim: "leader:0"},
		Step{At: 1500 * milli, Fault: "power", Victim: "leader:1", For: 200 * milli},
		Step{At: 2500 * milli, Fault: "reset", Victim: "leader:2"},
		Step{At: 3000 * milli, Fault: "kill", Victim: "leader:0", For: 200 * milli}),
	scenario("move-under-fire", fast,
		Step{At: 100 * milli, Fault: "decommission", Victim: "1", For: 5 * second},
		Step{At: 1500 * milli, Fault: "power", Victim: "leader:0", For: 400 * milli},
		Step{At: 2500 * milli, Fault: "slow-power", Victim: "leader:1", For: 600 * milli, Amount: 30},
		Step{At: 3500 * milli, Fault: "isolate-peers", Victim: "controller", For: 1 * second}),
	// A controller whose clock is set back soon after it has begun must not wait until the clock is where it was before
	// it repairs anything.
	scenario("clock-of-controller", fast,
		Step{At: 200 * milli, Fault: "power", Victim: "controller", For: 200 * milli},
		Step{At: 1500 * milli, Fault: "clock", Victim: "controller", Amount: -7200},
		Step{At: 1700 * milli, Fault: "wipe", Victim: "2", For: 100 * milli}),
	rough(scenario("killed-while-starting", slow,
		Step{At: 300 * milli, Fault: "kill-start", Victim: "leader:0", For: 100 * milli, Amount: 40},
		Step{At: 1000 * milli, Fault: "kill-start", Victim: "controller", For: 100 * milli, Amount: 100},
		Step{At: 1100 * milli, Fault: "kill-start", Victim: "leader:1", For: 100 * milli, Amount: 150},
		Step{At: 2000 * milli, Fault: "power-all", For: 50 * milli},
		Step{At: 2060 * milli, Fault: "kill-start", Victim: "1", For: 50 * milli, Amount: 60},
		Step{At: 2070 * milli, Fault: "kill-start", Victim: "2", For: 50 * milli, Amount: 60})),
	// A bootstrap of a replica that waits for space for its term, while its broker ends.
	scenario("full-bootstrap", fast,
		Step{At: 200 * milli, Fault: "full-disk", Victim: "2", For: 2 * second},
		Step{At: 300 * milli, Fault: "create-topic", Amount: 3},
		Step{At: 800 * milli, Fault: "kill", Victim: "2", For: 300 * milli},
		Step{At: 1500 * milli, Fault: "restart", Victim: "2", For: 100 * milli}),
	scenario("rotten-votes", fast,
		Step{At: 600 * milli, Fault: "rot-votes", Victim: "2", For: 100 * milli},
		Step{At: 1500 * milli, Fault: "power", Victim: "leader:0", For: 200 * milli},
		Step{At: 2500 * milli, Fault: "rot-votes", Victim: "2", For: 100 * milli},
		Step{At: 3000 * milli, Fault: "power", Victim: "leader:1", For: 200 * milli}),
	scenario("rotten-metadata", fast,
		Step{At: 600 * milli, Fault: "rot-metadata", Victim: "3", For: 100 * milli},
		Step{At: 2000 * milli, Fault: "power", Victim: "controller", For: 200 * milli},
		Step{At: 3000 * milli, Fault: "rot-metadata", Victim: "3", For: 100 * milli}),
	scenario("clocks", fast,
		Step{At: 100 * milli, Fault: "clock", Victim: "1", Amount: 7200},
		Step{At: 200 * milli, Fault: "clock", Victim: "2", Amount: 3600},
		Step{At: 900 * milli, Fault: "power", Victim: "leader:0", For: 200 * milli},
		Step{At: 1500 * milli, Fault: "clock", Victim: "leader:1", Amount: 7200},
		Step{At: 2000 * milli, Fault: "power", Victim: "coordinator", For: 200 * milli}),
	// A file whose version has a flipped bit is damaged, not a later release's: the replica is rebuilt.
	scenario("flipped-version", fast, Step{At: 1500 * milli, Fault: "flip-version", Victim: "2", For: 100 * milli,
		Amount: 6}),
	// A broker ends while what its clients produce has no outcome, as there is no quorum: it must not wait for one.
	scenario("killed-without-quorum", fast,
		Step{At: 300 * milli, Fault: "isolate-peers", Victim: "leader:0", For: 2 * second},
		Step{At: 800 * milli, Fault: "kill", Victim: "leader:0", For: 500 * milli}),
	// Transfers of leadership wait behind a sync in raft's queue when their replicas are closed: raft never answers
	// them.
	scenario("killed-while-stopping", fast,
		Step{At: 300 * milli, Fault: "stall-disk", Victim: "1", For: 1 * second},
		Step{At: 350 * milli, Fault: "restart", Victim: "1", For: 100 * milli},
		Step{At: 500 * milli, Fault: "kill", Victim: "1", For: 100 * milli},
		Step{At: 1500 * milli, Fault: "stall-disk", Victim: "2", For: 1 * second},
		Step{At: 1550 * milli, Fault: "restart", Victim: "2", For: 100 * milli},
		Step{At: 1700 * milli, Fault: "kill", Victim: "2", For: 100 * milli}),
	// A broker starts while none of its peers has power, and waits for all of them at the same time.
	scenario("start-alone", fast,
		Step{At: 300 * milli, Fault: "kill", Victim: "1", For: 300 * milli},
		Step{At: 400 * milli, Fault: "power", Victim: "2", For: 6 * second},
		Step{At: 400 * milli, Fault: "power", Victim: "3", For: 6 * second}),
	// Damage makes the leaders on broker 2 fail. Broker 1 lacks entries, and stands for election in vain in several
	// terms. Then broker 3 comes back, which has all entries but is in an earlier term. It must be elected.
	scenario("longest-log", fast,
		Step{At: 50 * milli, Fault: "isolate-peers", Victim: "1", For: 2700 * milli},
		Step{At: 2500 * milli, Fault: "kill", Victim: "3", For: 1 * second},
		Step{At: 2500 * milli, Fault: "flip", Victim: "2", Amount: 8},
		Step{At: 2510 * milli, Fault: "kill", Victim: "2", For: 100 * milli}),
	// A broker loses its disk while another joins, and a third is drained: replicas are wanted again on brokers that
	// still have voters from before.
	with(4, scenario("wanted-again", fast,
		Step{At: 1533 * milli, Fault: "wipe", Victim: "4", For: 349 * milli},
		Step{At: 1859 * milli, Fault: "decommission", Victim: "2", For: 3141 * milli})),
	// Leaders cannot store that a fresh replica joins: raft must not go on as if they had.
	scenario("full-while-moving", [2]int{5, 20},
		Step{At: 1344 * milli, Fault: "wipe", Victim: "2", For: 101 * milli},
		Step{At: 1680 * milli, Fault: "full-disk", Victim: "leader:0", For: 300 * milli},
		Step{At: 1700 * milli, Fault: "full-disk", Victim: "leader:1", For: 300 * milli}),
	// A leader replaces voters while one of the others is down, and then loses its files. The one that was down must
	// vote for a candidate that it does not know as a voter.
	seeded(1, scenario("older-configuration", [2]int{1, 5},
		Step{At: 1035 * milli, Fault: "decommission", Victim: "2", For: 3709 * milli},
		Step{At: 1208 * milli, Fault: "restart", Victim: "3", For: 506 * milli},
		Step{At: 1560 * milli, Fault: "delete-down", Victim: "1", For: 143 * milli, Amount: 3})),
	// A follower whose disk fails syncs has more entries than it could acknowledge. Its leader has nothing before them
	// but a snapshot, at an entry that the follower has. Little is written, and for a short time, so that the leader's
	// snapshot gets no further.
	sparse(3010*milli, scenario("snapshot-of-what-is-there", fast,
		Step{At: 117 * milli, Fault: "fail-sync", Victim: "controller", For: 1386 * milli},
		Step{At: 1072 * milli, Fault: "mute", Victim: "controller", For: 698 * milli},
		Step{At: 1886 * milli, Fault: "reset", Victim: "2"},
		Step{At: 2276 * milli, Fault: "slow-disk", Victim: "leader:0", For: 535 * milli, Amount: 53},
		Step{At: 2798 * milli, Fault: "isolate", Victim: "controller", For: 1010 * milli})),
	// Brokers start with the metadata of their last stop in order. There, a replica is wanted that was given up since,
	// and replaced by another one.
	orders("old-assignment",
		Step{Fault: "restart-all"},
		Step{Fault: "reassign", What: "events/0=1"},
		Step{Fault: "reassign", What: "events/0=1,2,3"},
		Step{Fault: "kill-all"},
		Step{Fault: "judge"}),
	// The same with a topic that was deleted and made anew since: who deletes it must not hear that there is none.
	orders("remade-since",
		Step{Fault: "remake", Amount: 2},
		Step{Fault: "restart-all"},
		Step{Fault: "remake", Amount: 3},
		Step{Fault: "kill-all"},
		Step{Fault: "remake", Amount: 1},
		Step{Fault: "judge"}),
	// A partition is reassigned to two of its three brokers. One of the two has lost its disk a moment ago, and nobody
	// has noticed. The third broker must not give up its replica yet.
	orders("reassigned-to-a-lost-disk",
		Step{Fault: "reassign", What: "events/1=3,1"}, // so that the controller has begun to work
		Step{Fault: "replace", Victim: "2", For: 300 * milli},
		Step{Fault: "reassign", What: "events/0=3,2", For: 600 * milli},
		Step{Fault: "judge"}),
	// All disks are replaced, each as soon as the cluster's status has no problem.
	orders("disks-in-turn",
		Step{Fault: "replace", Victim: "2"},
		Step{Fault: "check"},
		Step{Fault: "replace", Victim: "3"},
		Step{Fault: "check"},
		Step{Fault: "replace", Victim: "1"},
		Step{Fault: "check"},
		Step{Fault: "replace", Victim: "2"},
		Step{Fault: "judge"}),
	// A coordinator that dies between its decision and the markers, leaders that die with open transactions, and all of
	// them at once.
	withCopies(scenario("transactions", fast,
		Step{At: 300 * milli, Fault: "kill", Victim: "coordinator", For: 300 * milli},
		Step{At: 1000 * milli, Fault: "power", Victim: "coordinator", For: 400 * milli},
		Step{At: 1900 * milli, Fault: "isolate", Victim: "coordinator", For: 900 * milli},
		Step{At: 3200 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 4000 * milli, Fault: "rolling", For: 150 * milli})),
	onQueue("queue", working.Priorities, 10*milli),
	// The backlogs of keys wait in the log.
	onQueue("queue-order", working.Ordered, 10*milli),
	// Workers wait for messages, so these are locked by the entries that bring them.
	onQueue("queue-waiting", working.Plain, 30*milli),
	withExtra(working.Duplicates, onQueue("queue-duplicates", working.Ordered, 20*milli)),
	withExtra(working.Purges, onQueue("queue-purges", working.Priorities, 20*milli)),
	// Replicas are away while the others compact, and one is rebuilt from a log with gaps.
	withTable(scenario("table", fast,
		Step{At: 1000 * milli, Fault: "isolate", Victim: "1", For: 1500 * milli},
		Step{At: 3000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 4500 * milli, Fault: "wipe", Victim: "2", For: 100 * milli},
		Step{At: 6000 * milli, Fault: "rolling", For: 150 * milli})),
	// A log with gaps moves, and brokers lose their power while its files are copied.
	withTable(orders("table-moves",
		Step{Fault: "join"},
		Step{Fault: "isolate", Victim: "4", For: 2 * second},
		Step{Fault: "reassign", What: "table/0=1"},
		Step{Fault: "slow-disk", Victim: "4", For: 2 * second, Amount: 40, Beside: true},
		Step{Fault: "reassign", What: "table/0=4,2,3", For: 500 * milli},
		Step{Fault: "power-all", For: 100 * milli},
		Step{Fault: "judge"},
		Step{Fault: "reassign", What: "table/0=1,2,4", For: 30 * milli},
		Step{Fault: "kill", Victim: "4", For: 500 * milli},
		Step{Fault: "judge"})),
	// Segments go while a replica is away for longer than they are kept, is rebuilt, or moves, and while the power fails.
	seeded(43, withRetention(orders("retention",
		Step{Fault: "join"},
		Step{Fault: "isolate", Victim: "1", For: 2500 * milli},
		Step{Fault: "power-all", For: 100 * milli},
		Step{Fault: "judge"},
		Step{Fault: "replace", Victim: "2", For: 100 * milli},
		Step{Fault: "judge"},
		Step{Fault: "reassign", What: "aged/0=4,2,3", For: 100 * milli},
		Step{Fault: "reassign", What: "sized/0=1,4,3", For: 100 * milli},
		Step{Fault: "reassign", What: "aged-table/0=1,2,4", For: 300 * milli},
		Step{Fault: "kill", Victim: "4", For: 500 * milli},
		Step{Fault: "judge"}))),
	// A compaction pass makes segments larger, before and after a restart.
	seeded(1, withShapes(TinyShapes, scenario("compaction-grows", fast,
		Step{At: 1500 * milli, Fault: "restart", Victim: "1", For: 500 * milli}))),
	// A broker starts alone, with a metadata snapshot from before a topic grew. New clients must not see the old topic.
	seeded(1, withNewcomers(orders("old-metadata",
		Step{Fault: "restart-all"},
		Step{Fault: "judge"},
		Step{Fault: "grow-keys", Amount: 5},
		Step{Fault: "lone-start", Victim: "1", For: 1500 * milli},
		Step{Fault: "judge"}))),
	seeded(1, withShapes(DrawnShapes, replicaFaults("shapes"))),
	// Purges are repeated to leaders that know them only from the log or from a checkpoint.
	seeded(1, withSubscriptions(replicaFaults("subscriptions"))),
	seeded(1, withResuming(replicaFaults("resuming-producers"))),
	seeded(1, withTenants(replicaFaults("tenants"))),
	seeded(1, withBacklogs(replicaFaults("deleted-topics"))),
	// Settled records go behind unsettled ones while a replica lags, loses power, or is rebuilt from files with gaps.
	seeded(1, withUnsettled(replicaFaults("old-messages"))),
	seeded(1, withRetries(onQueue("queue-retries", working.Plain, 30*milli))),
	// The registry's leader is cut off until its lease expires. Then copies become stale, and are rebuilt.
	seeded(1, withRouting(scenario("routing", fast,
		Step{At: 300 * milli, Fault: "isolate", Victim: "registry", For: 5500 * milli},
		Step{At: 7500 * milli, Fault: "deafen", Victim: "2", For: 1800 * milli},
		Step{At: 10500 * milli, Fault: "kill", Victim: "registry", For: 300 * milli},
		Step{At: 12000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 14500 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withPulsar(scenario("pulsar", fast,
		Step{At: 700 * milli, Fault: "isolate", Victim: "pulsar", For: 1500 * milli},
		Step{At: 3000 * milli, Fault: "kill", Victim: "pulsar", For: 300 * milli},
		Step{At: 4500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 6500 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withRelay(scenario("pulsar-transactions", fast,
		Step{At: 700 * milli, Fault: "isolate", Victim: "queue:relay-in", For: 1500 * milli},
		Step{At: 3000 * milli, Fault: "kill", Victim: "coordinator", For: 300 * milli},
		Step{At: 4500 * milli, Fault: "kill", Victim: "queue:relay-out", For: 300 * milli},
		Step{At: 6000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 8000 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withMQTT(scenario("mqtt", fast,
		Step{At: 700 * milli, Fault: "isolate", Victim: "mqtt", For: 1500 * milli},
		Step{At: 3000 * milli, Fault: "kill", Victim: "mqtt", For: 300 * milli},
		Step{At: 4500 * milli, Fault: "isolate", Victim: "mqtt-data", For: 1000 * milli},
		Step{At: 6500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 8500 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withSchemas(scenario("schemas", fast,
		Step{At: 700 * milli, Fault: "isolate", Victim: "schemas", For: 1500 * milli},
		Step{At: 3000 * milli, Fault: "kill", Victim: "schemas", For: 300 * milli},
		Step{At: 4500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 6500 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withStreams(scenario("streams", fast,
		Step{At: 620 * milli, Fault: "kill", Victim: "controller", For: 300 * milli},
		Step{At: 2000 * milli, Fault: "isolate", Victim: "controller", For: 1200 * milli},
		Step{At: 4500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 6500 * milli, Fault: "rolling", For: 150 * milli}))),
	seeded(1, withGrowth(scenario("growth", fast,
		Step{At: 1000 * milli, Fault: "kill", Victim: "controller", For: 300 * milli},
		Step{At: 2600 * milli, Fault: "isolate", Victim: "controller", For: 1200 * milli},
		Step{At: 5000 * milli, Fault: "power-all", For: 100 * milli}))),
	seeded(1, withPublishing(onQueue("publishing", working.Plain, 30*milli))),
	// Keys share the workers, so messages are opened ahead and delivered out of order.
	onQueue("queue-fair", working.Fair, 10*milli),
	// A slow disk leaves transactions with only some of their markers in a cut.
	seeded(1, withBackups(scenario("backups", slow,
		Step{At: 100 * milli, Fault: "slow-disk", Victim: "2", For: 9 * second, Amount: 40},
		Step{At: 3000 * milli, Fault: "kill", Victim: "coordinator", For: 300 * milli},
		Step{At: 5000 * milli, Fault: "isolate", Victim: "controller", For: 2 * second},
		Step{At: 9500 * milli, Fault: "power-all", For: 100 * milli}))),
	// The source's leaders change while the mirror's brokers and the link fail too.
	seeded(1, withMirrors(scenario("mirrors", fast,
		Step{At: 1000 * milli, Fault: "kill", Victim: "leader:0", For: 500 * milli},
		Step{At: 3500 * milli, Fault: "isolate", Victim: "leader:1", For: 2500 * milli},
		Step{At: 8000 * milli, Fault: "power-all", For: 100 * milli}))),
	// Promotions are interrupted, repeated and canceled while both clusters and the link fail.
	seeded(1, withPromotions(scenario("mirror-promotions", slow,
		Step{At: 2000 * milli, Fault: "kill", Victim: "controller", For: 500 * milli},
		Step{At: 8000 * milli, Fault: "isolate", Victim: "1", For: 2500 * milli},
		Step{At: 16000 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 24000 * milli, Fault: "isolate", Victim: "controller", For: 2 * second}))),
	// Leaders change between upload and commit, and replicas fall behind the local start, are rebuilt, or move.
	seeded(1, withTiering(orders("tiering",
		Step{Fault: "join"},
		Step{Fault: "isolate", Victim: "1", For: 2500 * milli},
		Step{Fault: "power-all", For: 100 * milli},
		Step{Fault: "check"},
		Step{Fault: "replace", Victim: "2", For: 100 * milli},
		Step{Fault: "check"},
		Step{Fault: "reassign", What: "events/0=4,2,3", For: 300 * milli},
		Step{Fault: "kill", Victim: "leader:0", For: 500 * milli},
		Step{Fault: "judge"}))),
	seeded(1, consumerFaults()),
	seeded(1, commitFaults()),
	seeded(1, offsetsTopicFaults()),
	seeded(1, withFanOut(replicaFaults("fan-out"))),
	seeded(1, balanceFaults()),
	seeded(1, keyFaults("keys-compacted", "compact", false)),
	seeded(1, keyFaults("keys-tiered", "delete", true)),
	seeded(1, streamsGroupFaults("streams-group")),
	losing("recover-two-of-three", 3, Loss{Lost: []int32{3, 2}, Tiered: true}),
	losing("recover-after-restart", 3, Loss{Lost: []int32{1, 3}, Restart: true, ReplaceFirst: true}),
	losing("recover-during-move", 5, Loss{Lost: []int32{2, 4, 5}, Moving: true}),
	losing("recover-three-of-five", 5, Loss{Lost: []int32{1, 2, 3}, Restart: true}),
	losing("recover-partitions-only", 5, Loss{Lost: []int32{4, 5}, Moving: true, ReplaceFirst: true}),
	losing("recover-from-nonvoter", 3, Loss{Lost: []int32{1, 2, 3}, Joiner: true}),
	losing("recover-unseen-joiner", 3, Loss{Lost: []int32{2, 3}, Unseen: true}),
	losing("recover-stale-leader", 3, Loss{Lost: []int32{2, 3}, Stale: true}),
	losing("recover-from-level-9", 3, Loss{Lost: []int32{2, 3}, Restart: true, Level9: true}),
	seeded(1, icebergFaults()),
	seeded(1, upsertFaults()),
	seeded(1, withPressure(onQueue("queue-pressure", working.Priorities, 30*milli))),
	anyMajority("any-majority", 3),
	anyMajority("any-majority-of-five", 5),
	seeded(1, anyMajorityWith("any-majority-tiered", withTiering)),
	seeded(1, anyMajorityWith("any-majority-backups", withBackups)),
	{Name: "ordinary-day", Founders: 3, SyncMs: slow, OrdinaryDay: true},
}

// The disks of scenarios: syncs take a fraction of a millisecond, or several.
var (
	fast = [2]int{}
	slow = [2]int{2, 12}
)

func rough(p Plan) Plan {
	p.RoughStart = true
	return p
}

func sparse(window time.Duration, p Plan) Plan {
	p.Window, p.Pace, p.Absent = window, 12*milli, keyedWork|appendWork|groupWork
	return p
}

func withCopies(p Plan) Plan {
	p.Copies = true
	return p
}

func withTable(p Plan) Plan {
	p.Table, p.Pace, p.Absent = true, 10*milli, keyedWork|appendWork|trimWork|groupWork
	return p
}

func withRetention(p Plan) Plan {
	p.Retention, p.Jobs, p.Pace, p.Absent = true, true, 80*milli, allWork
	return p
}

func withShapes(shapes Shapes, p Plan) Plan {
	p.Shapes, p.Pace, p.Absent, p.MustCheck = shapes, 20*milli, allWork, []string{"shaped records removed"}
	return p
}

func withNewcomers(p Plan) Plan {
	p.Newcomers, p.Pace, p.Absent, p.MustCheck = true, 15*milli, allWork, []string{"keys of new clients"}
	return p
}

func withRetries(p Plan) Plan {
	p.Retries, p.Jobs, p.Absent, p.MustCheck = true, false, allWork, []string{"backoffs"}
	return p
}

func withSubscriptions(p Plan) Plan {
	p.Subscriptions, p.Pace, p.Absent = true, 30*milli, allWork
	p.MustCheck = []string{"repeated purges", "seeks", "dropped subscriptions", "deliveries to subscriptions"}
	return p
}

// replicaFaults has replicas fall behind, replay their logs, be rebuilt, and start from checkpoints.
func replicaFaults(name string) Plan {
	return scenario(name, fast,
		Step{At: 1000 * milli, Fault: "isolate", Victim: "1", For: 900 * milli},
		Step{At: 2500 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 4000 * milli, Fault: "wipe", Victim: "2", For: 100 * milli},
		Step{At: 5500 * milli, Fault: "rolling", For: 150 * milli})
}

// onQueue has the leaders of a queue hand over, be killed, and be out of reach.
func onQueue(name string, kind working.Kind, pace time.Duration) Plan {
	p := scenario(name, fast,
		Step{At: 300 * milli, Fault: "restart", Victim: "leader:0", For: 200 * milli},
		Step{At: 1100 * milli, Fault: "kill", Victim: "leader:1", For: 300 * milli},
		Step{At: 1900 * milli, Fault: "isolate", Victim: "leader:0", For: 900 * milli},
		Step{At: 3200 * milli, Fault: "power-all", For: 100 * milli},
		Step{At: 4000 * milli, Fault: "rolling", For: 150 * milli})
	p.Jobs, p.Queue, p.Pace = true, kind, pace
	return p
}

func withExtra(extra working.Extra, p Plan) Plan {
	p.Extra, p.Absent = extra, allWork
	return p
}

func seeded(seed uint64, p Plan) Plan {
	p.Seed = seed
	return p
}

func with(founders int, p Plan) Plan {
	p.Founders = founders
	return p
}

func orders(name string, steps ...Step) Plan {
	return Plan{Name: name, Founders: 3, Pace: 30 * milli, Operated: true, Steps: steps}
}

func scenario(name string, syncMs [2]int, steps ...Step) Plan {
	last := steps[len(steps)-1]
	return Plan{Name: name, Founders: 3, Pace: 10 * milli, SyncMs: syncMs, Window: last.At + last.For + 500*milli,
		Steps: steps}
}

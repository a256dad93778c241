// Package sim runs a whole cluster inside one process on a virtual clock: real brokers and real clients on a network
// and on disks in memory, all in a bubble of testing/synctest. Faults come from a schedule that a seed decides, clients
// work meanwhile, and scripts/chaos/checker judges their history. docs/internals/testing.md says what is
// simulated, what is not, and how to run and repeat it.
//
//	net.go, conn.go, packets.go   the network: latency, cuts in one direction, resets, echoes, power loss
//	disk.go, stores.go            the disks: what was not synced is lost, syncs take time or fail, files rot
//	cluster.go                    machines with a broker each
//	workload.go, groups.go        what clients do
//	transactions.go, queues.go    what clients do with transactions and with a queue
//	plan.go, faults.go, rot.go    schedules of faults, and how each is brought about
//	operatorplan.go, operator.go  schedules of an operator's steps, and how each is taken
//	sick*.go, linkgraph.go        lasting faults of disks and links, and what the cluster has to do about them
//	progress*.go                  clients that measure their waits during such a fault
//	owners*.go                    clients that compete for what is exclusive during such a fault
//	pair*.go                      the same fault with and without setting brokers aside, and the comparison
//	majority.go                   power failures while commits are ahead of a leader's disk
//	scenarios.go                  schedules with a name
//	run.go                        one schedule from the first start to the verdict
package sim

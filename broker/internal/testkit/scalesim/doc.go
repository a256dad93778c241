// Package scalesim simulates the control plane of a large cluster on the virtual clock of testing/synctest.
//
// Each broker runs the real metadata group, controller, leader reporter, peer transport and gossip. Its partition
// replicas are a model. Virtual time makes computation free, so the simulation charges for processors, disks and the
// network. docs/internals/large-clusters.md lists the assumptions.
//
//	costs.go, cpu.go      what work costs, and the processors that it waits for
//	net.go, gossip.go     connections and packets
//	machine.go, disk.go   the state machine and the log entries that all brokers share
//	broker.go             the wiring of one broker
//	replicas.go           the model of replicas and elections
//	cluster.go, events.go the cluster, and what happens to it
//	real.go, fit.go       the same events on real processes, and the calibration of costs
package scalesim

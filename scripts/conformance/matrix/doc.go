// Package matrix tests every protocol against every operation on a cluster, with real broker processes.
//
// A probe (probe_*_test.go) lists the kinds of durable state of one protocol. It creates and verifies each through a
// client of that protocol. An operation (operation_*_test.go) is written once, and knows no protocol. It gets a secured
// cluster of its own, in which all probes have created their state.
//
// A cell passes if all of the probe's state survives the operation. Any other outcome must be listed in
// exceptions_test.go, and a listed outcome must occur. The manual's table is generated from the probes, the operations
// and the exceptions.
package matrix

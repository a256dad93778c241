// Package charges builds the structures of messaging clients in their worst shapes on a real broker, and compares the
// growth of the heap with the gauges of the pools. It is a package of its own because nothing may run beside it.
package charges

// Package precise has the sleep by which load generators keep their schedule. The runtime's timers wake an idle process
// up to a millisecond late, which would count as latency that no broker causes.
package precise

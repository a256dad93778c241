package brokercmd

import (
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// kernelSlack is the timer slack of a process for which nobody has set another.
	kernelSlack = 50 * time.Microsecond
	// brokerSlack is as fine as Go's timers are in a process that waits for the network.
	brokerSlack = time.Millisecond
	// slackCPUsMax is the most processors with which brokerSlack is used. A thread that looks for work may nap, and no
	// other one is woken meanwhile. That costs little where there are few others.
	slackCPUsMax = 4
)

// wakeLess lets the kernel end this process's timed sleeps up to a millisecond late (PR_SET_TIMERSLACK, prctl(2)). What
// waits for the network or the disk is woken as soon as before.
//
// While a goroutine syncs a file, the monitor thread of Go's runtime wakes every 20 µs. So a broker with small writes
// has thousands of timer interrupts a second, which are expensive on a virtual machine: see
// docs/reference/performance.md.
//
// wakeLess changes nothing if the process was started with another slack, as by systemd's TimerSlackNSec, or if it was
// built with cgo.
func wakeLess() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err == nil && time.Duration(slack) == kernelSlack && runtime.GOMAXPROCS(0) <= slackCPUsMax {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(brokerSlack), 0)
	}
}

package brokercmd

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestWakeLess needs CGO_ENABLED=0, as the released binary has. It changes the whole process, so it is not parallel.
func TestWakeLess(t *testing.T) {
	set := func(slack time.Duration) syscall.Errno {
		_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0)
		return errno
	}
	get := func() time.Duration {
		slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		if err != nil {
			t.Error(err)
		}
		return time.Duration(slack)
	}
	before := get()
	if errno := set(before); errno != 0 {
		t.Skipf("the slack of all threads cannot be set, as with cgo: %v", errno)
	}
	defer set(before)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	ask, answer := make(chan struct{}), make(chan time.Duration)
	defer close(ask)
	go func() { // has a thread of its own, which is there before wakeLess is called
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		for range ask {
			answer <- get()
		}
	}()
	other := func() time.Duration {
		ask <- struct{}{}
		return <-answer
	}
	for _, c := range []struct {
		cpus       int
		from, want time.Duration
	}{
		{slackCPUsMax, kernelSlack, brokerSlack},
		{slackCPUsMax + 1, kernelSlack, kernelSlack},
		{slackCPUsMax, 49 * time.Microsecond, 49 * time.Microsecond},
	} {
		runtime.GOMAXPROCS(c.cpus)
		if errno := set(c.from); errno != 0 || other() != c.from {
			t.Fatalf("a slack of %v was not set: %v", c.from, errno)
		}
		if wakeLess(); get() != c.want || other() != c.want {
			t.Errorf("%d processors and %v: threads have %v and %v, want %v", c.cpus, c.from, get(), other(), c.want)
		}
	}
}

package precise

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Sleep pauses the calling goroutine for at least d.
//
// It waits for a timer of the kernel (timerfd_create(2)) as for a socket. A sleep in a system call would be as precise.
// But it keeps the processor from the goroutines that the caller has just given work, and has the runtime's monitor
// thread wake every 20 µs. That was a quarter of a generator's CPU time at 1,000 events a second.
func Sleep(d time.Duration) {
	if d <= 0 { // a timer that is set to 0 never fires
		return
	}
	if t, ok := timers.Get().(*timer); ok && t.wait(d) == nil {
		timers.Put(t)
		return
	}
	time.Sleep(d)
}

// timers has those that nobody waits for. The garbage collector closes them.
var timers = sync.Pool{New: func() any {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	return &timer{fd: fd, file: os.NewFile(uintptr(fd), "timer")}
}}

type timer struct {
	fd   int
	file *os.File
}

func (t *timer) wait(d time.Duration) error {
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

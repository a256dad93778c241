// Package descriptors shares out the file descriptors of the process among replicas and connections.
package descriptors

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

const (
	// fewDescriptors is a limit that is worth a warning when a broker starts.
	fewDescriptors = 4096
	// sayShortEvery bounds how often the log tells of a lack of descriptors: it concerns every replica and every
	// client.
	sayShortEvery = time.Minute
)

// ErrShort is wrapped by the errors of replicas that stay closed for lack of file descriptors.
var ErrShort = errors.New("too few file descriptors")

// Descriptors shares out the file descriptors of the process. The Go runtime has raised the soft limit to the hard one
// by itself. Replicas leave the last part of them to connections and to files that are open for a moment: without that,
// a broker with too many replicas could not be asked what is wrong.
type Descriptors struct {
	log   hclog.Logger
	limit func() uint64

	mu   sync.Mutex
	said time.Time // when the log last told of a lack
}

// New returns the descriptors of this process.
func New(log hclog.Logger) *Descriptors {
	return &Descriptors{log: log, limit: openFilesLimit}
}

// openFilesLimit is how many descriptors the process may have; 0: not known.
func openFilesLimit() uint64 {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0
	}
	return uint64(l.Cur) //nolint:unconvert // it is signed on some systems
}

// Limit is how many descriptors the process may have, or 0 if that is unknown.
func (d *Descriptors) Limit() uint64 { return d.limit() }

// Greet warns of a limit that few replicas reach.
func (d *Descriptors) Greet() {
	if n := d.limit(); n > 0 && n < fewDescriptors {
		d.log.Warn("the open file limit is low, and every replica needs file descriptors: "+raiseDescriptors+
			" and start it again", "limit", n)
	}
}

const raiseDescriptors = "raise the limit of open files (ulimit -n)"

// ForReplica says whether another replica may be opened; if not, the error wraps ErrShort.
func (d *Descriptors) ForReplica() error {
	limit := d.limit()
	return d.leave(limit, min(limit/4, 1024), "connections")
}

// forConnection is ForReplica for connections. They leave a few descriptors, too: a broker has to stop if it cannot
// open a directory in order to sync it.
func (d *Descriptors) forConnection() error {
	limit := d.limit()
	return d.leave(limit, min(limit/16, 256), "its files")
}

// leave returns ErrShort unless there is a descriptor besides the reserve.
func (d *Descriptors) leave(limit, reserve uint64, purpose string) error {
	// A new descriptor has the lowest number that is free.
	fd, err := unix.FcntlInt(uintptr(unix.Stdin), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		_ = syscall.Close(fd)
		if limit == 0 || uint64(fd) < limit-reserve {
			return nil
		}
	} else if !outOfDescriptors(err) {
		return nil // whatever it is, the caller will find out
	}
	err = fmt.Errorf("%w: the process may have %d and keeps %d for %s: %s", ErrShort, limit, reserve, purpose,
		raiseDescriptors)
	d.say(err)
	return err
}

func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// say logs a lack of descriptors, unless it has just done so.
func (d *Descriptors) say(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); d.said.IsZero() || now.Sub(d.said) >= sayShortEvery {
		d.said = now
		d.log.Error("replicas stay closed or connections are refused", "error", err)
	}
}

// Listener is one whose Accept outlasts a lack of descriptors: clients wait in the listen queue until there are some.
func (d *Descriptors) Listener(l net.Listener) net.Listener {
	return &patientListener{Listener: l, d: d, closed: make(chan struct{})}
}

type patientListener struct {
	net.Listener
	d      *Descriptors
	once   sync.Once
	closed chan struct{}
}

// acceptAgain is the pause before another connection is accepted after a lack of descriptors.
const acceptAgain = 100 * time.Millisecond

func (l *patientListener) Accept() (net.Conn, error) {
	for {
		if l.d.forConnection() == nil {
			c, err := l.Listener.Accept()
			if err == nil || !outOfDescriptors(err) {
				return c, err
			}
			l.d.say(fmt.Errorf("%w: %s", err, raiseDescriptors))
		}
		again := time.NewTimer(acceptAgain)
		select {
		case <-again.C:
		case <-l.closed:
			again.Stop()
			return nil, net.ErrClosed
		}
	}
}

func (l *patientListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

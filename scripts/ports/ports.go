// Package ports reserves ports on loopback for the servers that tests and scripts start.
//
// A server that listens on port 0 and never starts again needs no reservation. A server that is told its port
// beforehand, or that comes back on it, does: as soon as nobody listens on a port that the kernel chose, the kernel may
// give it to another test. The server then cannot start, and its clients reach a stranger.
//
// Reserved ports lie below the range that kernels choose from (from 32768 on Linux, from 49152 on macOS). Processes
// keep out of one another's way by a lock that ends with its process: whoever listens on the next port holds it.
package ports

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
)

// The ports are first, first+2, and so on: count of them, each followed by its lock.
const (
	first = 20000
	count = 6000
)

// tried counts the ports that this process has tried. It never goes back, so a released port rests for long.
var tried atomic.Int64

// Lease is a number of reserved ports. They stay reserved until Release, or until the Lease is garbage.
type Lease struct {
	Addrs []string // host:port

	locks []net.Listener
}

// Reserve finds n ports on which nobody listens. It fails if there are not that many.
func Reserve(n int) (Lease, error) {
	var l Lease
	start := int64(os.Getpid()) * 997 // processes begin far apart
	var err error
	for i := 0; i < count && len(l.Addrs) < n; i++ {
		err = l.take(first + 2*int((start+tried.Add(1))%count))
	}
	if len(l.Addrs) < n {
		l.Release()
		return Lease{}, fmt.Errorf("fewer than %d ports are free from %d to %d: %w", n, first, first+2*count, err)
	}
	return l, nil
}

// take adds a port to the lease, or says why it cannot.
func (l *Lease) take(port int) error {
	lock, err := net.Listen("tcp", loopback(port+1))
	if err != nil {
		return err
	}
	// To try the port by listening would not do: a child process that is being started would hold it for a moment.
	addr := loopback(port)
	if c, err := net.Dial("tcp", addr); err == nil {
		_, _ = c.Close(), lock.Close()
		return fmt.Errorf("somebody listens on %s", addr)
	}
	l.Addrs, l.locks = append(l.Addrs, addr), append(l.locks, lock)
	return nil
}

// Release gives the ports back.
func (l *Lease) Release() {
	for _, lock := range l.locks {
		_ = lock.Close()
	}
}

// For reserves a port until the end of a test, and returns host:port.
func For(t testing.TB) string {
	t.Helper()
	l, err := Reserve(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Release)
	return l.Addrs[0]
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

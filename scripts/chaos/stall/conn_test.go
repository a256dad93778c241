package stall

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// stallPoint is where the connections of one client stop.
type stallPoint struct {
	ctx          context.Context // ends with the client
	readsStopped atomic.Bool
	readable     atomic.Int64 // bytes that the client still reads after readsStopped
	writable     atomic.Int64 // bytes; it is negative once a write was cut short
	sockets      *sync.Map    // of all clients of a crowd; the keys are portPairs
}

// portPair identifies a connection on loopback.
type portPair struct{ broker, client int }

func (p *stallPoint) wrap(nc net.Conn) net.Conn {
	context.AfterFunc(p.ctx, func() { _ = nc.Close() })
	if p.sockets != nil {
		p.sockets.Store(portPair{nc.RemoteAddr().(*net.TCPAddr).Port, nc.LocalAddr().(*net.TCPAddr).Port}, nil)
	}
	return stallingConn{nc, p}
}

type stallingConn struct {
	net.Conn
	*stallPoint
}

func (c stallingConn) Read(b []byte) (int, error) {
	if !c.readsStopped.Load() {
		return c.Conn.Read(b)
	}
	if c.readable.Load() <= 0 {
		<-c.ctx.Done()
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(b)
	c.readable.Add(-int64(n))
	return n, err
}

func (c stallingConn) Write(b []byte) (int, error) {
	left := c.writable.Add(-int64(len(b)))
	if left >= 0 {
		return c.Conn.Write(b)
	}
	n, _ := c.Conn.Write(b[:max(int64(len(b))+left, 0)]) // a stalled client does not notice that it was disconnected
	<-c.ctx.Done()
	return n, net.ErrClosed
}

func (stallingConn) SetDeadline(time.Time) error      { return nil }
func (stallingConn) SetReadDeadline(time.Time) error  { return nil }
func (stallingConn) SetWriteDeadline(time.Time) error { return nil }

// stallingListener is for clients to which the broker connects.
type stallingListener struct {
	net.Listener
	point *stallPoint
}

func (l stallingListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.point.wrap(nc), nil
}

// sendQueues returns the bytes that the kernel has yet to send, for the broker's end of each established connection.
// All crowds share one reading, because the kernel's table has thousands of lines.
func sendQueues() (map[portPair]int, error) {
	r := &lastReading
	r.Lock()
	defer r.Unlock()
	if time.Since(r.at) > 100*time.Millisecond {
		r.queues, r.err = readSendQueues()
		r.at = time.Now()
	}
	return r.queues, r.err
}

var lastReading struct {
	sync.Mutex
	at     time.Time
	queues map[portPair]int
	err    error
}

func readSendQueues() (map[portPair]int, error) {
	const established = "01"
	table, err := os.ReadFile("/proc/net/tcp")
	queues := map[portPair]int{}
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) < 5 || f[3] != established {
			continue
		}
		var host, unsent int
		var ports portPair
		_, err := fmt.Sscanf(f[1]+" "+f[2]+" "+f[4], "%x:%x %x:%x %x:", &host, &ports.broker, &host, &ports.client, &unsent)
		if err != nil {
			return nil, fmt.Errorf("reading %q: %w", line, err)
		}
		queues[ports] = unsent
	}
	return queues, err
}

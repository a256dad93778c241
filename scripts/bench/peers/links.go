package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// roundTrip is the distance between the servers in the part "distance". Clients reach them without a delay.
	roundTrip    = 2 * time.Millisecond
	distantLabel = singleLabel + ", 2 ms between the servers"
)

// links are TCP proxies on loopback that delay the traffic between servers. They end with ctx.
type links struct {
	ctx     context.Context
	oneWay  atomic.Int64 // a time.Duration
	slow    atomic.Pointer[slowServer]
	running sync.WaitGroup
}

// to returns the address of a new proxy for server i.
func (l *links) to(i int, server string) (string, error) {
	return l.listen(func(front net.Conn) {
		back, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		l.running.Go(func() { l.forward(back, front, l.delayOf(i, front)) })
		l.forward(front, back, l.delayOf(i, front))
	})
}

func (l *links) listen(serve func(net.Conn)) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(l.ctx, func() { _ = listener.Close() })
	l.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			l.running.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(l.ctx, func() { _ = conn.Close() })()
				serve(conn)
			})
		}
	})
	return listener.Addr().String(), nil
}

// forward copies one direction. Later bytes do not wait for the delay of earlier ones.
func (l *links) forward(to, from net.Conn, delay func() time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	var queued atomic.Int64
	l.running.Go(func() {
		defer close(packets)
		buffer := make([]byte, 64*kib)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			d := delay()
			if d == 0 && queued.Load() == 0 {
				_, _ = to.Write(buffer[:n])
				continue
			}
			queued.Add(1)
			packets <- packet{slices.Clone(buffer[:n]), time.Now().Add(d)}
		}
	})
	defer to.Close()
	for p := range packets {
		for time.Now().Before(p.due) { // Go's timers round up to a millisecond
			_ = syscall.Nanosleep(new(syscall.NsecToTimespec(int64(time.Until(p.due)))), nil)
		}
		_, _ = to.Write(p.data) // the other direction notices a closed connection
		queued.Add(-1)
	}
}

// useLinks puts links between the servers of the clusters that are made until end is called.
func (c *config) useLinks(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	c.setup.links = &links{ctx: ctx}
	return func() {
		cancel()
		c.setup.links.running.Wait()
		c.setup.links = nil
	}
}

// atDistance measures clusters whose servers reach one another through links. The row without a delay shows what the
// proxies cost, and gives Kafka's compilers more requests.
func (c *config) atDistance(ctx context.Context, results *report) error {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16)) // each sleeping proxy occupies one
	defer c.useLinks(ctx)()
	distant := trial{name: distantLabel, earlier: true, floor: delayed((*run).distantFloor),
		measure: delayed(func(r *run, ctx context.Context) error { return r.publishSingly(ctx, distantLabel) })}
	near := singleTrial()
	near.floor = nil
	return c.warmAndMeasure(ctx, results, nil, []trial{near, distant})
}

func delayed(s step) step {
	return func(r *run, ctx context.Context) error {
		r.cfg.setup.links.oneWay.Store(int64(roundTrip / 2))
		defer r.cfg.setup.links.oneWay.Store(0)
		return s(r, ctx)
	}
}

// distantFloor is one round trip through a link, and one sync at its other end.
func (r *run) distantFloor(context.Context) error {
	file, err := os.CreateTemp(r.cfg.dir, "floor-")
	if err != nil {
		return err
	}
	defer file.Close()
	server, err := r.cfg.setup.links.listen(func(conn net.Conn) { _, _ = io.Copy(syncingEcho{file, conn}, conn) })
	if err != nil {
		return err
	}
	link, err := r.cfg.setup.links.to(0, server)
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", link)
	if err != nil {
		return err
	}
	defer conn.Close()
	value := make([]byte, 100)
	return r.sequentially(distantLabel, func() error {
		_, writeErr := conn.Write(value)
		_, readErr := io.ReadFull(conn, value)
		return errors.Join(writeErr, readErr)
	})
}

// syncingEcho makes bytes durable, and then sends them back.
type syncingEcho struct {
	file *os.File
	back io.Writer
}

func (e syncingEcho) Write(b []byte) (int, error) {
	if _, err := e.file.WriteAt(b, 0); err != nil {
		return 0, err
	}
	if err := syscall.Fdatasync(int(e.file.Fd())); err != nil {
		return 0, err
	}
	return e.back.Write(b)
}

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// scheduledFloor measures the way of a job of 100 bytes without a broker.
func (r *run) scheduledFloor(label string, rate int) error {
	own := ownCPU()
	took, err := r.throughBareQuorum(rate, 100)
	if err != nil {
		return err
	}
	r.percentiles(label, took[len(took)/10:])
	r.report.add(r.name, label+": CPU of servers and client", "µs/job", fewer, (ownCPU()-own)*1e6/float64(len(took)))
	return nil
}

// throughBareQuorum returns the latency of each job. A client sends rate jobs a second. A leader passes
// the bytes on to two followers, all three write and sync them, and when the leader and one follower have, the bytes go
// back to the client. There is no Raft, RPC, lock or acceptance, and all are in this process.
func (r *run) throughBareQuorum(rate, bytes int) ([]time.Duration, error) {
	// A goroutine keeps its processor for a while during a sync. With spare ones, that does not hold up the others.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	total := int(r.cfg.load.Seconds() * float64(rate))
	var q bareQuorum
	client, err := q.start(r.cfg.dir, total*bytes)
	if err != nil {
		return nil, errors.Join(err, q.stop())
	}
	q.run(func() error {
		job := make([]byte, bytes)
		return schedule(rate, total, func(_ int, due time.Time) error {
			binary.BigEndian.PutUint64(job, uint64(due.UnixNano()))
			_, err := client.Write(job)
			return err
		})
	})
	took, job := make([]time.Duration, total), make([]byte, bytes)
	for i := 0; i < total && err == nil; i++ {
		_, err = io.ReadFull(client, job)
		took[i] = time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(job))))
	}
	return took, errors.Join(err, q.stop())
}

// singleFloor sends 100 bytes through a bareQuorum, each time when the previous ones have returned.
func (r *run) singleFloor(context.Context) error {
	const rateMax = 10_000 // sizes the files
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	value := values(100)[0]
	var q bareQuorum
	client, err := q.start(r.cfg.dir, int(r.cfg.load.Seconds()*rateMax)*len(value))
	if err == nil {
		err = r.sequentially(singleLabel, func() error {
			_, err := client.Write(value)
			if err == nil {
				_, err = io.ReadFull(client, value)
			}
			return err
		})
	}
	return errors.Join(err, q.stop())
}

// bareQuorum is a leader and two followers that only copy and sync. If one fails, all end.
type bareQuorum struct {
	conns   []net.Conn
	files   []*os.File
	running sync.WaitGroup
	ending  sync.Once
	err     error // why it has ended
}

// start returns the client's connection. Each server has room for so many bytes, in blocks that were written before.
func (q *bareQuorum) start(dir string, room int) (client net.Conn, err error) {
	for range servers {
		if err := errors.Join(q.addFile(dir, room), q.addConnection()); err != nil {
			return nil, err
		}
	}
	// Server i reads from conns[2*i+1]. The other end is the client's for the leader, and the leader's for a follower.
	followers := []net.Conn{q.conns[2], q.conns[4]}
	// Followers report how many bytes they have synced. Each report is for at least one more, so a send never blocks.
	synced := make(chan uint64, 2*room)
	var reading sync.WaitGroup
	for i, follower := range followers {
		leader, file := q.conns[2*i+3], q.files[i+1]
		q.run(func() error {
			return keep(leader, file, io.Discard, func(_ []byte, end uint64) error {
				return binary.Write(leader, binary.BigEndian, end)
			})
		})
		reading.Go(func() {
			for end := uint64(0); binary.Read(follower, binary.BigEndian, &end) == nil; {
				synced <- end
			}
		})
	}
	q.running.Go(func() { reading.Wait(); close(synced) })
	q.run(func() error {
		return keep(q.conns[1], q.files[0], io.MultiWriter(followers[0], followers[1]), func(b []byte, end uint64) error {
			for has := range synced {
				if has >= end {
					_, err := q.conns[1].Write(b)
					return err
				}
			}
			return io.ErrUnexpectedEOF
		})
	})
	return q.conns[0], nil
}

// keep passes on what it reads, writes and syncs it, and calls kept with it and the number of bytes so far. It passes
// on first, so that the followers' syncs overlap with the leader's.
func keep(from io.Reader, f *os.File, passOn io.Writer, kept func(b []byte, end uint64) error) error {
	to, buf, end := io.MultiWriter(passOn, f), make([]byte, 64<<10), uint64(0)
	for {
		n, err := from.Read(buf)
		if err == nil {
			_, err = to.Write(buf[:n])
		}
		if err == nil {
			err = syscall.Fdatasync(int(f.Fd()))
		}
		if end += uint64(n); err == nil {
			err = kept(buf[:n], end)
		}
		if err != nil {
			return err
		}
	}
}

func (q *bareQuorum) addFile(dir string, room int) error {
	f, err := os.CreateTemp(dir, "floor")
	if err != nil {
		return err
	}
	q.files = append(q.files, f)
	// Page by page: one large write can create large folios, which make small syncs slower.
	page := make([]byte, os.Getpagesize())
	for at := 0; at < room && err == nil; at += len(page) {
		_, err = f.WriteAt(page, int64(at))
	}
	return errors.Join(err, f.Sync())
}

// addConnection adds both ends of one.
func (q *bareQuorum) addConnection() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	far, err := l.Accept()
	if err != nil {
		return errors.Join(err, near.Close())
	}
	q.conns = append(q.conns, near, far)
	return nil
}

func (q *bareQuorum) run(f func() error) {
	q.running.Go(func() {
		if err := f(); err != nil {
			q.end(err)
		}
	})
}

func (q *bareQuorum) end(why error) {
	q.ending.Do(func() {
		q.err = why
		for _, c := range q.conns {
			_ = c.Close()
		}
	})
}

// stop ends the servers, waits for them and removes their files. It returns the first failure before it was called.
func (q *bareQuorum) stop() error {
	q.end(nil)
	q.running.Wait()
	errs := []error{q.err}
	for _, f := range q.files {
		errs = append(errs, f.Close(), os.Remove(f.Name()))
	}
	return errors.Join(errs...)
}

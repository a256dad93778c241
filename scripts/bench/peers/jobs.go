package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// manyQueues is how many queues the rows with several have.
	manyQueues = 100
	// jobsUnderWay is how many messages are sent and not confirmed, and how many the workers have at a time, over all
	// queues.
	jobsUnderWay = 1000
	// backlog is how many messages may wait at most while workers and senders are measured together.
	backlog = 10_000
	// manyWorkers is how many workers compete for the messages of one queue. Each has one at a time.
	manyWorkers = 1000
	// steadyRate is how many messages a second are sent while a server is killed.
	steadyRate = 200
	// residentMax is how many bytes of memory a server may have while a queue is filled. Three share the machine.
	residentMax = 4e9
)

// shift is workers that handle the messages of queues until end.
type shift struct {
	cancel context.CancelFunc
	ended  chan error
}

func (r *run) startWork(
	ctx context.Context, queue string, queues, workers, atOnce int, handle func([]byte),
) *shift {
	ctx, cancel := context.WithCancel(ctx)
	s := &shift{cancel: cancel, ended: make(chan error, 1)}
	go func() { s.ended <- r.queues.work(ctx, queue, queues, workers, atOnce, handle) }()
	return s
}

func (s *shift) end() error {
	s.cancel()
	return <-s.ended
}

// flow sends messages to queues in turn.
type flow struct {
	s      scatterer
	queues int
	free   chan struct{} // has one for each message that is not confirmed
	sent   int
	failed atomic.Pointer[error]
}

func (r *run) newFlow(ctx context.Context, queue string, queues int) (*flow, error) {
	s, err := r.sys.scatterer(ctx, queue, queues)
	return flowOf(s, queues), err
}

func flowOf(s scatterer, queues int) *flow {
	return &flow{s: s, queues: queues, free: make(chan struct{}, jobsUnderWay)}
}

func (f *flow) send(ctx context.Context, value []byte) error {
	if err := f.failed.Load(); err != nil {
		return *err
	}
	select {
	case f.free <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	f.s.sendTo(ctx, f.sent%f.queues, value, func(err error) {
		if err != nil {
			f.failed.CompareAndSwap(nil, &err)
		}
		<-f.free
	})
	f.sent++
	return nil
}

// finish waits until everything is confirmed.
func (f *flow) finish(ctx context.Context) error {
	for range cap(f.free) {
		select {
		case f.free <- struct{}{}:
		case <-ctx.Done():
			return errors.Join(ctx.Err(), f.s.finish(ctx))
		}
	}
	err := f.s.finish(ctx)
	if failed := f.failed.Load(); failed != nil {
		err = errors.Join(err, *failed)
	}
	return err
}

// jobs has messages sent as fast as workers deal with them, and takes the time until all are done. It ends if none is
// done for a minute.
func (r *run) jobs(ctx context.Context, bytes, queues int) error {
	text := "one queue"
	if queues > 1 {
		text = fmt.Sprintf("%d queues", queues)
	}
	label, queue := fmt.Sprintf("jobs of %s through %s", size(bytes), text), fmt.Sprintf("jobs%d-%d-", bytes, queues)
	return r.through(ctx, label, queue, bytes, queues, 1, jobsUnderWay/queues)
}

func (r *run) competing(ctx context.Context, bytes int) error {
	label := fmt.Sprintf("jobs of %s, %d workers compete for one queue", size(bytes), manyWorkers)
	return r.through(ctx, label, fmt.Sprintf("competing%d-", bytes), bytes, 1, manyWorkers, 1)
}

func (r *run) through(ctx context.Context, label, queue string, bytes, queues, workers, atOnce int) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.load+2*time.Minute)
	defer cancel()
	if err := r.sys.create(ctx, queue, queues); err != nil {
		return err
	}
	f, err := r.newFlow(ctx, queue, queues)
	if err != nil {
		return err
	}
	var done atomic.Int64
	at := r.startWork(ctx, queue, queues, workers, atOnce, func([]byte) { done.Add(1) })
	// The first messages show that everybody is there.
	vs := values(bytes)
	for i := range backlog / 10 {
		if err := f.send(ctx, vs[i%len(vs)]); err != nil {
			return errors.Join(err, f.finish(ctx), at.end())
		}
	}
	reached := func(n int) error {
		for int(done.Load()) < n {
			if err := sleep(ctx, 100*time.Microsecond); err != nil {
				return fmt.Errorf("%d of %d messages were done: %w", done.Load(), f.sent, err)
			}
		}
		return nil
	}
	if err := reached(f.sent); err != nil {
		return errors.Join(err, f.finish(ctx), at.end())
	}
	profiled, err := r.profile(ctx, label)
	if err != nil {
		return errors.Join(err, f.finish(ctx), at.end())
	}
	before, err := usageOf(r.sys.pids())
	own, start, from := ownCPU(), time.Now(), f.sent
	for err == nil && time.Since(start) < r.cfg.load {
		if err = f.send(ctx, vs[f.sent%len(vs)]); err == nil && f.sent-int(done.Load()) >= backlog {
			err = reached(f.sent - backlog/2)
		}
	}
	if err == nil {
		err = reached(f.sent)
	}
	took, n := time.Since(start), f.sent-from
	after, e := usageOf(r.sys.pids())
	if err = errors.Join(err, e, f.finish(ctx), at.end(), profiled()); err != nil {
		return err
	}
	r.report.add(r.name, label, "jobs/s", more, float64(n)/took.Seconds())
	r.report.add(r.name, label+": CPU of servers and client", "µs/job", fewer,
		(after.minus(before).cpu+ownCPU()-own)*1e6/float64(n))
	return nil
}

// confirms measures confirmed sends of 1 KiB to queues that have no workers.
func (r *run) confirms(ctx context.Context, queues int) error {
	queue, label := r.newName()+"-", fmt.Sprintf("confirmed sends of %s, queues: %d", size(kib), queues)
	if err := r.sys.create(ctx, queue, queues); err != nil {
		return err
	}
	f, err := r.newFlow(ctx, queue, queues)
	if err != nil {
		return err
	}
	profiled, err := r.profile(ctx, label)
	if err != nil {
		return errors.Join(err, f.finish(ctx))
	}
	vs, start := values(kib), time.Now()
	for err == nil && time.Since(start) < r.cfg.load {
		err = f.send(ctx, vs[f.sent%len(vs)])
	}
	if err = errors.Join(err, f.finish(ctx)); err == nil {
		r.report.add(r.name, label, "jobs/s", more, float64(f.sent)/time.Since(start).Seconds())
	}
	return errors.Join(err, profiled())
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// jobLatency sends messages by a schedule, and takes the time from when each was due until a worker has it.
func (r *run) jobLatency(ctx context.Context, bytes int) error {
	queue := r.newName()
	ctx, cancel := context.WithTimeout(ctx, r.cfg.load+time.Minute)
	defer cancel()
	if err := r.sys.create(ctx, queue, 1); err != nil {
		return err
	}
	f, err := r.newFlow(ctx, queue, 1)
	if err != nil {
		return err
	}
	before, beforeErr := usageOf(r.sys.pids())
	own := ownCPU()
	took, err := r.timely(ctx, queue, f, bytes, 0)
	after, afterErr := usageOf(r.sys.pids())
	if err = errors.Join(err, beforeErr, afterErr); err != nil {
		return err
	}
	label, cpu := jobLabel(bytes), after.minus(before).cpu
	r.percentiles(label, took)
	r.report.add(r.name, label+": CPU of servers", "µs/job", fewer, cpu*1e6/float64(f.sent))
	r.report.add(r.name, label+": CPU of servers and client", "µs/job", fewer, (cpu+ownCPU()-own)*1e6/float64(f.sent))
	return nil
}

func jobLabel(bytes int) string {
	return fmt.Sprintf("from send to receive at %d jobs/s, %s", e2eRate, size(bytes))
}

// timely sends messages by a schedule, and returns how long after the end of its delay a worker had each of them. The
// first tenth does not count.
func (r *run) timely(
	ctx context.Context, queue string, f *flow, bytes int, delay time.Duration,
) ([]time.Duration, error) {
	total := int(r.cfg.load.Seconds() * e2eRate)
	var mu sync.Mutex
	var took []time.Duration
	all := make(chan struct{})
	at := r.startWork(ctx, queue, 1, 1, jobsUnderWay, func(v []byte) {
		d := time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(v)))) - delay
		mu.Lock()
		defer mu.Unlock()
		if took = append(took, d); len(took) == total {
			close(all)
		}
	})
	err := schedule(e2eRate, total, func(_ int, due time.Time) error {
		value := make([]byte, bytes)
		binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
		return f.send(ctx, value)
	})
	if err == nil {
		select {
		case <-all:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err = errors.Join(err, f.finish(ctx), at.end()); err != nil {
		return nil, err
	}
	return took[total/10:], nil
}

// waiting fills a queue of which nobody takes anything, and then has workers begin.
func (r *run) waiting(ctx context.Context) error {
	if err := r.sys.create(ctx, "waiting", 1); err != nil {
		return err
	}
	f, err := r.newFlow(ctx, "waiting", 1)
	if err != nil {
		return err
	}
	label := thousands(int64(r.cfg.waiting)) + " jobs wait"
	if full, err := r.fillQueue(ctx, label, f); !full {
		return err
	}
	var done atomic.Int64
	first := make(chan struct{})
	begin := time.Now()
	at := r.startWork(ctx, "waiting", 1, 1, jobsUnderWay, func([]byte) {
		if done.Add(1) == 1 {
			close(first)
		}
	})
	select {
	case <-first:
	case <-time.After(time.Minute):
		return errors.Join(errors.New("nothing was received within a minute"), at.end())
	}
	r.report.add(r.name, label+", until a worker has the first", "ms", fewer, time.Since(begin).Seconds()*1000)
	start, from := time.Now(), done.Load()
	for time.Since(start) < r.cfg.load && int(done.Load()) < r.cfg.waiting {
		time.Sleep(time.Millisecond)
	}
	rate := float64(done.Load()-from) / time.Since(start).Seconds()
	r.report.add(r.name, label+", dealing with them", "jobs/s", more, rate)
	return at.end()
}

// scheduled sends messages that are due in an hour, and then some that are due soon.
func (r *run) scheduled(ctx context.Context) error {
	const far, soon = time.Hour, 2 * time.Second
	if err := r.sys.create(ctx, "scheduled", 1); err != nil {
		return err
	}
	s, err := r.queues.later(ctx, "scheduled", far)
	if err != nil {
		return err
	}
	label := thousands(int64(r.cfg.waiting)) + " jobs are scheduled"
	if full, err := r.fillQueue(ctx, label, flowOf(s, 1)); !full {
		return err
	}
	if s, err = r.queues.later(ctx, "scheduled", soon); err != nil {
		return err
	}
	late, err := r.timely(ctx, "scheduled", flowOf(s, 1), 100, soon)
	if err == nil {
		r.percentiles(fmt.Sprintf("%s, and %d/s are due: how late a worker has them", label, e2eRate), late)
	}
	return err
}

// fillQueue sends as many messages as are to wait. If servers take too much memory for that, it reports how far it
// came, and full is false without an error.
func (r *run) fillQueue(ctx context.Context, label string, f *flow) (full bool, err error) {
	vs, start := values(100), time.Now()
	var use usage
	for err == nil && f.sent < r.cfg.waiting && use.rss < residentMax {
		if err = f.send(ctx, vs[f.sent%len(vs)]); err == nil && f.sent%100_000 == 0 {
			use, err = usageOf(r.sys.pids())
		}
	}
	if err = errors.Join(err, f.finish(ctx)); err != nil {
		return false, err
	}
	took := time.Since(start)
	if f.sent < r.cfg.waiting {
		r.report.add(r.name, fmt.Sprintf("%s, given up when a server had %.0f GB, after", label, residentMax/1e9), "jobs",
			more, float64(f.sent))
		return false, nil
	}
	if use, err = usageOf(r.sys.pids()); err != nil {
		return false, err
	}
	r.report.add(r.name, label+", sending them", "jobs/s", more, float64(r.cfg.waiting)/took.Seconds())
	r.report.add(r.name, label+", largest server", "MB resident", fewer, use.rss/1e6)
	return true, nil
}

// standstill kills the leader of a queue with SIGKILL while messages are sent one after the other, each tried until it
// is confirmed, and workers receive them. It takes the longest time in which no worker got anything.
func (r *run) standstill(ctx context.Context) error {
	if err := r.sys.create(ctx, "standstill", 1); err != nil {
		return err
	}
	value := values(100)[0]
	write := func(ctx context.Context) error { return r.sys.publish(ctx, "standstill", value) }
	var mu sync.Mutex
	var last time.Time
	var longest time.Duration
	at := r.startWork(ctx, "standstill", 1, 10, 10, func([]byte) {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		if !last.IsZero() {
			longest = max(longest, now.Sub(last))
		}
		last = now
	})
	steady := func(d time.Duration) error {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / steadyRate) {
			if err := until(ctx, time.Minute, write); err != nil {
				return err
			}
		}
		return nil
	}
	err := steady(time.Second)
	leader := 0
	if err == nil {
		leader, err = r.sys.leader(ctx, "standstill")
	}
	if err == nil {
		mu.Lock()
		longest = 0
		mu.Unlock()
		r.sys.kill(leader)
		err = steady(r.cfg.gapWatch)
	}
	if err = errors.Join(err, at.end()); err != nil {
		return err
	}
	r.report.add(r.name, "after SIGKILL of a queue's leader, longest time in which no worker got a job", "s", fewer,
		max(longest, time.Since(last)).Seconds())
	return r.sys.start(ctx)
}

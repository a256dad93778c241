package scalesim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// Run is a series of events on a cluster whose brokers share one machine.
type Run struct {
	Size
	Cores int
	Sync  time.Duration
	// The events, in order. Sparse is an idle period with sparsePartitions, and Idle one with all partitions.
	Start, Sparse, Changes, Create, Idle, Kill, Restart, Zone Usage
	// Resident memory per broker after the idle periods.
	SparseBytes, IdleBytes int64
}

const (
	// sparsePartitions are few, but enough to connect the brokers of a small cluster.
	sparsePartitions = 200
	changes          = 20
	pollEvery        = 25 * time.Millisecond
)

// realCluster is brokers as processes on loopback. After an error, its steps do nothing.
type realCluster struct {
	*procs.Cluster
	ctx    context.Context
	size   Size
	admin  *client.Admin
	topics int
	lost   []int
	err    error
}

// MeasureReal runs the events on real processes. It observes idle brokers for the given time, after waiting half as
// long. It needs Linux.
func MeasureReal(ctx context.Context, binary string, size Size, idle time.Duration) (r Run, err error) {
	cluster, err := procs.NewCluster(procs.Config{Binary: binary, Brokers: size.Brokers, Expect: bootstrapBrokers,
		Wrap: func(i int, argv []string) []string {
			if i >= bootstrapBrokers {
				argv[slices.Index(argv, "--bootstrap-expect")+1] = "0"
			}
			return append(argv, "--rack", size.zoneOf(i))
		}})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	cl, err := client.New(cluster.Addrs())
	if err != nil {
		return r, err
	}
	c := &realCluster{Cluster: cluster, ctx: ctx, size: size, admin: cl.Admin()}
	r.Size, r.Cores = size, runtime.NumCPU()
	r.Sync, c.err = syncTime(filepath.Dir(c.Dir(0)))
	r.Start = c.measure(c.start)
	c.measure(func() error { return c.fill(sparsePartitions) })
	r.Sparse, r.SparseBytes = c.idle(idle)
	r.Changes = c.measure(c.change)
	r.Create = c.measure(func() error { return c.fill(size.Partitions) })
	c.err = errors.Join(c.err, cl.Close())
	r.Idle, r.IdleBytes = c.idle(idle)
	r.Kill = c.lose(syscall.SIGKILL, func(i, controller int) bool { return (i+1)%size.Brokers == controller })
	r.Restart = c.restart()
	pause(ctx, idle/2)
	r.Zone = c.lose(syscall.SIGSTOP, func(i, controller int) bool { return size.zoneOf(i) == size.zoneOf(controller) })
	return r, c.err
}

// syncTime is the median time to append a page to a file and sync it.
func syncTime(dir string) (_ time.Duration, err error) {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return 0, err
	}
	times := make([]time.Duration, 51)
	for i := range times {
		began := time.Now()
		_, failed := f.Write(make([]byte, 4096))
		err = errors.Join(err, failed, f.Sync())
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return times[len(times)/2], errors.Join(err, f.Close())
}

func (c *realCluster) live() (brokers []int) {
	for i := range c.size.Brokers {
		if !slices.Contains(c.lost, i) {
			brokers = append(brokers, i)
		}
	}
	return brokers
}

func (c *realCluster) start() error { return c.StartSome(c.ctx, c.live()) }

// cpu reads the clocks of clock_getcpuclockid(3). The ticks in /proc are too coarse for idle brokers.
func (c *realCluster) cpu() (sum time.Duration) {
	for _, i := range c.live() {
		if c.Running(i) {
			var t unix.Timespec
			c.err = errors.Join(c.err, unix.ClockGettime(int32(^c.Pid(i)<<3|2), &t))
			sum += time.Duration(t.Nano())
		}
	}
	return sum
}

func (c *realCluster) measure(event func() error) Usage {
	before, began := c.cpu(), time.Now()
	if c.err == nil {
		c.err = event()
	}
	return Usage{Time: time.Since(began), CPU: c.cpu() - before}
}

func (c *realCluster) idle(d time.Duration) (u Usage, resident int64) {
	pause(c.ctx, d/2)
	u = c.measure(func() error { pause(c.ctx, d); return c.ctx.Err() })
	for _, i := range c.live() {
		used, err := c.Usage(i)
		resident, c.err = resident+used.RSS, errors.Join(c.err, err)
	}
	return u, resident / int64(c.size.Brokers)
}

func (c *realCluster) fill(total int) error {
	for ; c.topics*topicPartitions < total; c.topics++ {
		_, err := c.admin.CreateTopic(c.ctx, client.TopicSpec{Name: fmt.Sprintf("topic-%05d", c.topics),
			Partitions: topicPartitions, ReplicationFactor: replicationFactor})
		if err != nil {
			return err
		}
	}
	return c.awaitLeaders(func(*pb.PartitionMetadata) bool { return true })
}

func (c *realCluster) change() error {
	for i := range changes {
		quota := client.Quota{ClientID: "unused", Limits: map[string]float64{client.FetchRate: float64(1<<20 + i)}}
		if err := c.admin.AlterQuota(c.ctx, quota); err != nil {
			return err
		}
	}
	return nil
}

// lose sends a signal to some brokers. With SIGSTOP they fall silent, as after a power loss.
func (c *realCluster) lose(signal os.Signal, chosen func(i, controller int) bool) Usage {
	m := c.metadata()
	c.lost = slices.DeleteFunc(c.live(), func(i int) bool { return !chosen(i, int(m.GetControllerId())-1) })
	survives := func(p *pb.PartitionMetadata) bool { return !slices.Contains(c.lost, int(p.Leader)-1) }
	u := c.measure(func() (err error) {
		for _, i := range c.lost {
			err = errors.Join(err, c.Signal(i, signal))
		}
		return errors.Join(err, c.awaitLeaders(survives))
	})
	u.Elections = int64(len(slices.DeleteFunc(partitionsOf(m), survives)))
	return u
}

func (c *realCluster) restart() Usage {
	epochs := map[uint64]int32{}
	for _, p := range partitionsOf(c.metadata()) {
		epochs[p.PartitionId] = p.LeaderEpoch
	}
	if c.err != nil {
		return Usage{}
	}
	for _, i := range c.live() {
		c.err = errors.Join(c.err, c.Signal(i, syscall.SIGKILL))
	}
	for i := range c.size.Brokers {
		c.Kill(i)
	}
	c.lost = nil
	return c.measure(func() error {
		if err := c.start(); err != nil {
			return err
		}
		return c.awaitLeaders(func(p *pb.PartitionMetadata) bool { return p.LeaderEpoch > epochs[p.PartitionId] })
	})
}

func partitionsOf(m *pb.Metadata) (all []*pb.PartitionMetadata) {
	for _, t := range m.GetTopics() {
		all = append(all, t.Partitions...)
	}
	return all
}

func (c *realCluster) metadata() (m *pb.Metadata) {
	if c.err == nil {
		c.err = c.poll(c.live()[0], func(got *pb.Metadata) bool { m = got; return m.ControllerId > 0 })
	}
	return m
}

// awaitLeaders waits until every broker names a good leader for every partition. To spare the processors, it asks the
// others only when the first one does.
func (c *realCluster) awaitLeaders(good func(*pb.PartitionMetadata) bool) error {
	done := func(m *pb.Metadata) bool {
		return len(m.Topics) >= c.topics &&
			!slices.ContainsFunc(partitionsOf(m), func(p *pb.PartitionMetadata) bool { return p.Leader < 0 || !good(p) })
	}
	live := c.live()
	if err := c.poll(live[0], done); err != nil {
		return err
	}
	var others errgroup.Group
	for _, i := range live[1:] {
		others.Go(func() error { return c.poll(i, done) })
	}
	return others.Wait()
}

func (c *realCluster) poll(i int, done func(*pb.Metadata) bool) error {
	conn, err := grpc.NewClient(c.Addrs()[i], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	for began := time.Now(); ; pause(ctx, max(pollEvery, time.Since(began)/20)) {
		m, err := pb.NewClusterClient(conn).GetMetadata(ctx, &pb.GetMetadataRequest{})
		if err != nil {
			return fmt.Errorf("waiting for the metadata of broker %d: %w", i+1, err)
		}
		if done(m) {
			return nil
		}
	}
}

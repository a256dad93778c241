package stall

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

var (
	cgroupFlag = flag.String("cgroup", measure.OwnCgroup(), "directory in which TestAllAtOnce creates cgroups")
	eachFlag   = flag.Int("each", 8, "stalled clients of each case in TestAllAtOnce")
)

// TestAllAtOnce runs all cases on three brokers. The first leads all partitions. Half of the clients use the second,
// which forwards for them, if their protocol allows that.
func TestAllAtOnce(t *testing.T) {
	c := startConfined(t, 3)
	var crowds []*crowd
	var healthy []destination
	for _, p := range paths {
		p.waits = true // the crowds share pools, so one may wait behind another: see peakUnsent
		for _, m := range p.manners() {
			crowds = append(crowds, c.newCrowd(p, m, *eachFlag))
		}
		healthy = append(healthy, c.newDestination(p, 10_000))
	}
	ledger := c.newDestination(path{receive: grpcRead(false)}, 10_000)
	must(t, eventually(t.Context(), c.leadFromFirst))
	must(t, concurrently(crowds, 4, func(s *crowd) error { return s.prepare(t.Context()) }))

	stalling, release := context.WithCancel(t.Context())
	defer release()
	acknowledged := make(chan [][]byte, 1)
	go func() { acknowledged <- ledger.keepSending(stalling) }()
	began := time.Now()
	unsent := make(chan int, 1)
	go func() { unsent <- peakUnsent(stalling, crowds) }()
	err := concurrently(crowds, len(crowds), func(s *crowd) error {
		err := s.stall(stalling, 2)
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	t.Logf("%d clients have stalled in %d ways after %v", len(crowds)**eachFlag, len(crowds), time.Since(began))
	if err := concurrently(healthy, len(healthy), func(d destination) error {
		if _, err := d.serve(t.Context(), 1); err != nil {
			return fmt.Errorf("a healthy client of %s/%s: %w", d.path.listener, d.path.name, err)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	for i := range c.Addrs() {
		c.checkPeak(i)
	}
	release()
	if n := <-unsent; n < len(crowds) {
		t.Errorf("the brokers had unsent data for at most %d clients at a time", n)
	}
	bodies := <-acknowledged
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	if len(bodies) == 0 {
		t.Fatal("no record was acknowledged while the clients stalled")
	}
	must(t, eventually(ctx, c.leadFromFirst))
	must(t, ledger.expect(ctx, 0, bodies, func() error { return nil }))
	t.Logf("all %d records that were acknowledged meanwhile were read back", len(bodies))
}

// peakUnsent returns the most connections with unsent data that it saw at one time before ctx ended.
func peakUnsent(ctx context.Context, crowds []*crowd) (peak int) {
	for measure.Pause(ctx, time.Second) == nil {
		sum := 0
		for _, c := range crowds {
			_, pending, _ := c.connections() // each crowd reports that error itself
			sum += pending
		}
		peak = max(peak, sum)
	}
	return peak
}

func concurrently[T any](items []T, limit int, f func(T) error) error {
	errs, slots := make([]error, len(items)), make(chan struct{}, limit)
	var wg sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			errs[i] = f(item)
			<-slots
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// startConfined runs each broker in a cgroup, if the test may create those.
func startConfined(t *testing.T, brokers int) *cluster {
	brokerBinary(t)
	var groups []measure.Cgroup
	for i := range brokers {
		group, err := measure.NewCgroup(*cgroupFlag, memoryLimit)
		if err != nil {
			t.Logf("the brokers run without cgroups, so their resident memory is checked instead: %v", err)
			return startCluster(t, brokers, nil)
		}
		t.Cleanup(func() {
			if group.Kills() > 0 {
				t.Errorf("the kernel has killed broker %d for lack of memory", i+1)
			}
			must(t, group.Remove())
		})
		groups = append(groups, group)
	}
	return startCluster(t, brokers, func(i int, argv []string) []string { return groups[i].Wrap(argv) })
}

// leadFromFirst moves the leadership of all partitions to the first broker. It succeeds if there was nothing to move.
func (c *cluster) leadFromFirst() error {
	ctx, admin := c.t.Context(), c.native.Admin()
	topics, err := admin.ListTopics(ctx, true)
	if err != nil {
		return err
	}
	var moves []client.PartitionTarget
	for _, summary := range topics {
		topic, err := admin.DescribeTopic(ctx, summary.Topic)
		if err != nil {
			return err
		}
		for _, p := range topic.Partitions {
			if p.Leader != 1 {
				moves = append(moves, client.PartitionTarget{Replicas: []int32{1, 2, 3},
					TopicPartition: client.TopicPartition{Topic: topic.Topic, Partition: p.Partition}})
			}
		}
	}
	if len(moves) == 0 {
		return nil
	}
	refusals, moveErr := admin.Reassign(ctx, moves)
	_, err = admin.ElectLeaders(ctx)
	return errors.Join(append(refusals, moveErr, err, fmt.Errorf("%d partitions have other leaders", len(moves)))...)
}

// keepSending returns the bodies that were acknowledged before ctx ended.
func (d destination) keepSending(ctx context.Context) (acknowledged [][]byte) {
	for measure.Pause(ctx, 100*time.Millisecond) == nil {
		bodies := newBodies(1, d.size)
		if err := d.send(ctx, 0, bodies); err == nil {
			acknowledged = append(acknowledged, bodies...)
		}
	}
	return acknowledged
}

func (c *cluster) checkPeak(broker int) {
	heap := c.sampleHeap(broker)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Pid(broker)))
	must(c.t, err)
	kib, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	must(c.t, err)
	c.t.Logf("broker %d: a peak of %d MiB resident; now %d MiB outside pools, %d in them; %v disconnects near the limit",
		broker+1, kib>>10, heap.unaccounted()/mib, heap.pooled/mib, c.metric(broker, "flotilla_memory_disconnects_total"))
	if kib<<10 > memoryLimit {
		c.t.Errorf("broker %d has exceeded its memory limit", broker+1)
	}
	if c.t.Failed() {
		c.t.Logf("its heap has:\n%s", heap.top())
	}
}

package stall

import (
	"flag"
	"slices"
	"testing"
	"time"
)

var (
	clientsFlag = flag.Int("clients", defaultClients, "stalled clients in each case of TestPath")
	delayFlag   = flag.Duration("delay", 10*time.Second, "by how much stalled clients may delay a healthy one")
)

const (
	// unaccountedMax bounds the live memory that no pool counts. It includes that of an idle broker, and its caches.
	unaccountedMax = 64 * mib
	// waitingCPUMax is the processor time per second that waiting clients may add. The kernel counts in steps of 10 ms.
	waitingCPUMax = 15 * time.Millisecond
)

func TestPath(t *testing.T) {
	brokerBinary(t)
	for _, p := range paths {
		for _, m := range p.manners() {
			t.Run(p.listener+"/"+p.name+"/"+m.name, func(t *testing.T) {
				t.Parallel()
				testPath(t, p, m)
			})
		}
	}
}

func testPath(t *testing.T, p path, m manner) {
	c := startCluster(t, 1, nil)
	stalled := c.newCrowd(p, m, *clientsFlag)
	healthy := c.newDestination(p, stalled.size)
	idle := c.cpuPerSecond(time.Second)
	alone, err := c.newDestination(p, stalled.size).serve(t.Context(), 0)
	must(t, err)
	must(t, stalled.prepare(t.Context()))

	var beside time.Duration
	var unserved error
	must(t, stalled.stall(t.Context(), 1))
	samples := c.sampleDuring(func() { beside, unserved = healthy.serve(t.Context(), 0) })
	if unserved != nil || beside > 3*alone+*delayFlag {
		t.Errorf("a healthy client took %v, and %v alone; its error: %v", beside, alone, unserved)
	}
	waiting := c.awaitRest(stalled, idle)
	open, pending, err := stalled.connections()
	must(t, err)
	worst := slices.MaxFunc(append(samples, c.sampleHeap(0)), byUnaccounted)
	if worst.unaccounted() > unaccountedMax {
		t.Errorf("no pool counts %d MiB, and the limit is %d MiB. The heap has:\n%s", worst.unaccounted()/mib,
			unaccountedMax/mib, worst.top())
	}
	c.checkNoOverload()
	t.Logf("%s: %d MiB outside pools, %d in them; CPU %v/s, idle %v/s; healthy %v, alone %v; %d open, %d pending",
		stalled, worst.unaccounted()/mib, worst.pooled/mib, waiting, idle, beside, alone, open, pending)
}

// sampleDuring samples the heap at least once, before evictions have removed the clients.
func (c *cluster) sampleDuring(work func()) (samples []heapSample) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for pause := time.Second; ; pause *= 2 {
		samples = append(samples, c.sampleHeap(0))
		c.checkNoOverload()
		select {
		case <-done:
			return samples
		case <-time.After(pause):
		}
	}
}

// checkNoOverload fails if the pools alone have not kept the broker away from its limit.
func (c *cluster) checkNoOverload() {
	level, disconnects := c.metric(0, "flotilla_memory_overload_level"), c.metric(0, "flotilla_memory_disconnects_total")
	if level > 0 || disconnects > 0 {
		c.t.Errorf("the broker is at overload level %v, and has disconnected %v clients near its limit", level, disconnects)
	}
}

// awaitRest waits until the broker uses no more CPU than when it was idle. It may first fill sockets and evict clients,
// but it must come to rest while stalled clients are still connected.
func (c *cluster) awaitRest(stalled *crowd, idle time.Duration) time.Duration {
	var history []time.Duration
	for deadline := time.Now().Add(stepTimeout); ; {
		used := c.cpuPerSecond(2 * time.Second)
		history = append(history, used)
		open, _, err := stalled.connections()
		must(c.t, err)
		if open == 0 || time.Now().After(deadline) {
			c.t.Errorf("the broker did not rest beside stalled clients, of which %d remain. Its CPU time per second: %v",
				open, history)
			return used
		}
		if used <= idle+waitingCPUMax {
			return used
		}
	}
}

package stall

import (
	"flag"
	"slices"
	"testing"
	"time"
)

var (
	clientsFlag = flag.Int("clients", defaultClients, "stalled clients in each case of TestPath")
	timedFlag   = flag.Bool("timed", true, "also check the CPU and the healthy client, which a busy machine can disturb")
)

const (
	// unaccountedMax bounds the live memory that no pool counts. It includes that of an idle broker, and its caches.
	unaccountedMax = 64 * mib
	// delayMax is how long a healthy client may wait for the eviction of stalled ones.
	delayMax = 15 * time.Second
	// brokerStallTimeout is the earliest that a broker disconnects a stalled client while nobody waits for memory.
	brokerStallTimeout = 30 * time.Second
	// waitingCPUMax is the processor time per second that waiting clients may add. The kernel counts in steps of 10 ms.
	waitingCPUMax = 15 * time.Millisecond
)

// allowance is what each stalled client may add to delayMax, and what all of them together may add to waitingCPUMax.
type allowance struct{ delay, cpu time.Duration }

// allowances follow from the limits that the manual states in docs/internals/memory.md.
var allowances = map[string]allowance{
	"mqtt/qos1/send-large":      {delay: mqttDelay},
	"mqtt/websocket/send-large": {delay: mqttDelay},
	// The pool of requests has room for 13 of these messages, and a run of evictions gives each half a second.
	"rabbitmq-http/get/send-large": {delay: time.Second / 2 / 13},
	// A healthy push waits for one attempt of each stalled subscription, and these go on retrying.
	"pubsub/push/read-large": {delay: 200 * time.Millisecond, cpu: pushAttemptsPerSecond * pushAttemptCPU},
}

const (
	// mqttDelay follows from a pool of requests with room for 32 messages, each of which may take 3 s.
	mqttDelay = 3 * time.Second / 32
	// pushAttemptsPerSecond follows from four attempts at a time, each of which stands still for at least 0.4 s.
	pushAttemptsPerSecond = 10
	// pushAttemptCPU is for reading a large message twice, encoding it and connecting.
	pushAttemptCPU = 10 * time.Millisecond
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
	c := startCluster(t, 1, withExactHeap)
	stalled := c.newCrowd(p, m, *clientsFlag)
	healthy := c.newDestination(p, stalled.size)
	idle := c.cpuPerSecond(time.Second)
	alone, err := c.newDestination(p, stalled.size).serve(t.Context(), 0)
	must(t, err)
	must(t, stalled.prepare(t.Context()))
	must(t, stalled.stall(t.Context(), 1))
	if !*timedFlag {
		const observed = 4 * time.Second
		c.checkMemory(stalled, c.sampleDuring(func() { time.Sleep(observed) }))
		return
	}

	var samples []heapSample
	if p.publishes {
		samples = append(samples, c.sampleHeap(0))
		c.awaitRest(stalled, idle)
	}
	var beside time.Duration
	samples = append(samples, c.sampleDuring(func() { beside, err = healthy.serve(t.Context(), 0) })...)
	allowed, clients := allowances[stalled.String()], time.Duration(stalled.clients)
	if err != nil || beside > 3*alone+delayMax+clients*allowed.delay {
		t.Errorf("%s: a healthy client took %v, and %v alone; its error: %v", stalled, beside, alone, err)
	}
	waiting := c.awaitRest(stalled, idle+allowed.cpu)
	c.checkMemory(stalled, samples)
	t.Logf("CPU time per second: %v, idle %v; a healthy client took %v, alone %v", waiting, idle, beside, alone)
}

// checkMemory takes one more sample, and checks the worst.
func (c *cluster) checkMemory(stalled *crowd, samples []heapSample) {
	worst := slices.MaxFunc(append(samples, c.sampleHeap(0)), byUnaccounted)
	c.checkNoOverload()
	open, pending, err := stalled.connections()
	must(c.t, err)
	c.t.Logf("%s: %d MiB outside pools, %d in them; %d connections remain, %d with unsent data", stalled,
		worst.unaccounted()/mib, worst.pooled/mib, open, pending)
	if worst.unaccounted() > unaccountedMax {
		c.t.Errorf("more than %d MiB are in no pool. The heap has:\n%s", unaccountedMax/mib, worst.top())
	}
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

// awaitRest waits until the broker uses no more CPU than it may at rest. It may first fill sockets and evict clients,
// but it must come to rest while stalled clients are still connected, or before its timeouts can have removed them.
func (c *cluster) awaitRest(stalled *crowd, resting time.Duration) time.Duration {
	var history []time.Duration
	for deadline := time.Now().Add(stepTimeout); ; {
		used := c.cpuPerSecond(2 * time.Second)
		history = append(history, used)
		open, _, err := stalled.connections()
		must(c.t, err)
		timedOut := open == 0 && time.Since(stalled.began) > brokerStallTimeout
		if timedOut || time.Now().After(deadline) {
			c.t.Errorf("the broker did not rest beside stalled clients, of which %d remain. Its CPU time per second: %v",
				open, history)
			return used
		}
		if used <= resting+waitingCPUMax {
			return used
		}
	}
}

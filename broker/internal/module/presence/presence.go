// Package presence tells a slow broker from one that is dead or cut off, for the leases that hold clients' connections.
//
// A broker that is short of CPU falls as silent as one that has lost its power. But its kernel still accepts TCP
// connections, however late the process runs. So a Detector connects to the peer address of a silent broker, and a
// Silence chooses a time limit by the result.
//
// Both sides of a lease apply one rule. The holder disconnects its clients by Silence.EndsHolding. The cluster gives
// what those clients owned to others by Silence.Releases, which is the same rule with a margin.
package presence

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// State is the evidence that a broker is running. A greater value is stronger evidence.
type State int8

// The states.
const (
	Gone    State = iota - 1 // the broker has stopped, or has no clients under the lease in question
	Absent                   // the broker is silent, and is not known to accept connections
	Stalled                  // the broker is silent, but its peer address accepts connections
	Heard                    // the broker has sent something within the last second
)

// Func returns the state of a broker without blocking.
type Func func(api.BrokerID) State

// OfPartition returns the state that a majority of a partition's replicas have at least. Its leader counts no more than
// the others: that majority replaces a dead one, and calls are relayed to one behind a failed link.
func (f Func) OfPartition(p *metadata.Partition) State {
	if p == nil || len(p.Replicas) == 0 {
		return Absent
	}
	states := make([]State, len(p.Replicas))
	for i, r := range p.Replicas {
		states[i] = f(r.Broker)
	}
	slices.Sort(states)
	return states[(len(states)-1)/2]
}

const (
	dialTimeout = time.Second
	// holdFor is how long a probe's connection must stay open. A proxy accepts a connection, and closes it when it finds
	// no broker.
	holdFor = 250 * time.Millisecond
	// lateBy is the delay of a dial's timeout from which Reach takes this process to be short of CPU.
	lateBy = 100 * time.Millisecond
)

// Config is what a Detector needs. All fields are required.
type Config struct {
	// Self is this broker, which is always Heard.
	Self api.BrokerID
	// Hears reports whether another broker has sent something lately.
	Hears func(api.BrokerID) bool
	// Dial connects to a broker's peer address.
	Dial func(context.Context, api.BrokerID) (net.Conn, error)
}

// Detector finds out the states of brokers. It runs at most one probe for each broker, and only while it is asked about
// that broker. Close ends the probes and waits for them.
type Detector struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	probing map[api.BrokerID]bool
	probed  map[api.BrokerID]State // the result of the last probe since the broker was heard
	failed  map[api.BrokerID]bool  // the last probe has failed, and this process did not delay it
}

// New returns a Detector, which must be closed.
func New(cfg Config) *Detector {
	d := &Detector{cfg: cfg, probing: map[api.BrokerID]bool{}, probed: map[api.BrokerID]State{},
		failed: map[api.BrokerID]bool{}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close ends the probes.
func (d *Detector) Close() {
	defer d.wg.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cancel()
}

// Of is the Func for a leader that waits for a renewal. For a silent broker it returns the result of the last probe,
// and starts the next one.
func (d *Detector) Of(id api.BrokerID) State {
	heard := id == d.cfg.Self || d.cfg.Hears(id)
	d.mu.Lock()
	defer d.mu.Unlock()
	if heard {
		delete(d.probed, id)
		return Heard
	}
	d.startProbe(id)
	return d.probed[id]
}

// Reach is the Func for a broker whose renewals get no answer. Unlike Of, it also probes a broker that is heard, and
// returns Absent if it cannot connect. Renewals need an outgoing connection, and a network can fail in one direction.
func (d *Detector) Reach(id api.BrokerID) State {
	state := d.Of(id)
	if state != Heard || id == d.cfg.Self {
		return state
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.startProbe(id)
	if d.failed[id] {
		return Absent
	}
	return Heard
}

// startProbe starts a probe unless one is running. The caller holds mu.
func (d *Detector) startProbe(id api.BrokerID) {
	if d.probing[id] || d.ctx.Err() != nil {
		return
	}
	d.probing[id] = true
	d.wg.Go(func() {
		began := time.Now()
		state := d.probe(id)
		d.record(id, state, time.Since(began))
	})
}

func (d *Detector) record(id api.BrokerID, s State, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.probing, id)
	d.probed[id] = s
	d.failed[id] = s == Absent && took < dialTimeout+lateBy
}

// probe sends nothing, so a broker takes the connection for a load balancer's health check.
func (d *Detector) probe(id api.BrokerID) State {
	began := time.Now()
	ctx, cancel := context.WithTimeout(d.ctx, dialTimeout)
	defer cancel()
	conn, err := d.cfg.Dial(ctx, id)
	if err != nil && time.Since(began) > 2*dialTimeout {
		return Stalled // this process was paused, so the timeout says nothing about the peer
	}
	if err != nil {
		return Absent
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(time.Now().Add(holdFor)) // on a closed connection the read fails too
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		return Stalled
	}
	return Absent
}

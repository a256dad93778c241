package membership

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Gossip carries IP addresses, and a memberlist keeps its address for life. If a broker advertises a host name, the
// answer that DNS gave at the start may be stale. The broker then reaches the others, but their packets go elsewhere.
// So while no probe is acknowledged, the broker resolves its name again. If the address has changed, it replaces its
// memberlist by a new one on the same sockets. An address that works is kept, whatever DNS says.

// confirmedProbes is for how many probe intervals an acknowledgement shows that the address works.
const confirmedProbes = 10

// ownName is the state of a broker that advertises a host name.
type ownName struct {
	host      string
	transport memberlist.Transport // outlives each memberlist
	interval  time.Duration        // between probes

	acknowledged atomic.Pointer[time.Time] // when another broker last answered a probe at the advertised address
	unreachable  atomic.Bool               // this broker's last ping of that address got no answer

	// Only followName uses these after New.
	config memberlist.Config
	events *listEvents // of the current memberlist
	former []string    // the others' addresses before the last move, until one of the others is found again
}

// AckPayload and NotifyPingComplete implement memberlist.PingDelegate.
func (*ownName) AckPayload() []byte { return nil }
func (n *ownName) NotifyPingComplete(*memberlist.Node, time.Duration, []byte) {
	n.acknowledged.Store(new(time.Now()))
}

func (n *ownName) confirmed() bool {
	at := n.acknowledged.Load()
	return at != nil && time.Since(*at) < confirmedProbes*n.interval
}

// keptOpen is a transport that the shutdown of a memberlist leaves open.
type keptOpen struct{ memberlist.Transport }

func (keptOpen) Shutdown() error { return nil }

// create starts the first memberlist.
func (m *Membership) create(c *memberlist.Config) (*memberlist.Memberlist, error) {
	n := m.name
	if n == nil {
		return memberlist.Create(c)
	}
	n.config, n.transport, n.interval = *c, c.Transport, c.ProbeInterval
	return n.create(m.delegate, c.AdvertiseAddr)
}

func (n *ownName) create(d *delegate, ip string) (*memberlist.Memberlist, error) {
	c, events := n.config, &listEvents{to: d, seen: map[string]bool{}}
	c.AdvertiseAddr, c.Transport, c.Events, c.Ping = ip, keptOpen{n.transport}, events, n
	ml, err := memberlist.Create(&c)
	if err == nil {
		n.config.AdvertiseAddr, n.events = ip, events
	}
	return ml, err
}

// AddressProblem returns an error while this broker advertises a host name whose address does not lead to it: it
// reaches other brokers, but neither their packets nor its own arrive at that address.
func (m *Membership) AddressProblem() error {
	n := m.name
	if n == nil || !n.unreachable.Load() || n.confirmed() || m.lonely() {
		return nil
	}
	return fmt.Errorf("gossip does not arrive at %s, the address of its host name %q: check DNS, and that UDP is allowed",
		m.LocalAddr(), n.host)
}

// followName checks the advertised address until Close.
func (m *Membership) followName() {
	ctx, cancel := context.WithCancel(context.Background())
	m.wg.Go(func() { <-m.done; cancel() })
	tick := time.NewTicker(m.name.interval)
	defer tick.Stop()
	for warned := false; ; {
		m.checkName(ctx)
		problem := m.AddressProblem()
		if problem != nil && !warned && ctx.Err() == nil {
			m.log.Warn("other brokers cannot reach this broker", "error", problem)
		}
		warned = problem != nil
		select {
		case <-m.done:
			return
		case <-tick.C:
		}
	}
}

func (m *Membership) checkName(ctx context.Context) {
	n := m.name
	if m.lonely() {
		_ = m.exchange(n.former) // Config.Join may be empty
	} else {
		n.former = nil
	}
	if n.confirmed() {
		n.unreachable.Store(false)
		return
	}
	n.unreachable.Store(!m.answers(m.LocalAddr()))
	ips, err := m.cfg.Resolver.lookup(ctx, n.host)
	if err != nil {
		m.log.Debug("this broker's host name does not resolve", "name", n.host, "error", err)
		return
	}
	for _, ip := range ips {
		if ip.IP.String() == n.config.AdvertiseAddr {
			return
		}
	}
	if !n.confirmed() { // the lookup may have taken seconds
		m.move(preferLocal(ips))
	}
}

// move advertises another IP address and joins the known members again.
func (m *Membership) move(ip string) {
	n := m.name
	n.former = nil
	for _, o := range m.Members() {
		if o.ID != m.cfg.Meta.ID && o.State != Left {
			n.former = append(n.former, o.GossipAddr)
		}
	}
	if m.replaceList(ip) {
		_ = m.exchange(n.former) // checkName tries again
		n.events.failUnseen()
	}
}

// replaceList says whether a new memberlist runs.
func (m *Membership) replaceList(ip string) bool {
	m.updates.Lock()
	defer m.updates.Unlock()
	if m.closed || m.delegate.currentMeta().leaving {
		return false
	}
	n, old := m.name, m.ml.Load()
	m.log.Info("this broker's host name has a new address", "name", n.host, "old", n.config.AdvertiseAddr, "new", ip)
	n.events.retire()
	// The others accept a new address only for a member that is gone. If they miss the message, their probes fail.
	_ = old.Leave(n.interval)
	ml, err := n.create(m.delegate, ip)
	if err != nil {
		m.log.Error("cannot advertise the new address", "address", ip, "error", err)
		return false
	}
	m.ml.Store(ml)
	_ = old.Shutdown()
	return true
}

// listEvents passes on the events of one memberlist until that is replaced. Its timers still fire after its shutdown.
type listEvents struct {
	to *delegate

	mu      sync.Mutex
	retired bool
	seen    map[string]bool // names of the members that are alive in this memberlist
}

func (e *listEvents) NotifyJoin(n *memberlist.Node)   { e.record(n, Alive) }
func (e *listEvents) NotifyUpdate(n *memberlist.Node) { e.record(n, Alive) }
func (e *listEvents) NotifyLeave(n *memberlist.Node)  { e.record(n, Failed) }

func (e *listEvents) record(n *memberlist.Node, s State) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.retired {
		return
	}
	if s == Alive {
		e.seen[n.Name] = true
	} else {
		delete(e.seen, n.Name)
	}
	e.to.record(n, s)
}

// retire drops all further events.
func (e *listEvents) retire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.retired = true
}

// failUnseen marks the members as failed that only an earlier memberlist knew, because nothing probes them any more.
func (e *listEvents) failUnseen() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, o := range e.to.table.all() {
		if o.State == Alive && !e.seen[nodeName(o.ID)] {
			o.State = Failed
			e.to.table.put(o)
		}
	}
}

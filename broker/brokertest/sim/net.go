package sim

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// link is the way from one host to another. The way back is another link.
type link struct{ from, to string }

// linkState is what a link does to what passes. The zero value is a good link.
type linkState struct {
	cut   bool          // nothing arrives; what streams sent arrives after the cut has ended, as TCP would send it again
	delay time.Duration // on top of the network's own
	loss  float64       // share of packets that vanish; streams see it as delay
	twice float64       // share of packets that arrive twice
	// blocked is a firewall's rule. It drops packets, and cuts the connections that the link's first host has opened, in
	// both directions. The connections that the other host opens work.
	blocked bool
	// drop is like loss, but retransmissions vanish too, so that streams and dials stall with TCP's backoff.
	drop float64
	// period is that of a host that lacks CPU, at either end: see untilScheduled.
	period time.Duration
}

// Network is a network in memory between hosts that are named by IP addresses. Streams have a latency, links that can
// be cut in one direction, and ends that can vanish; packets can be lost, doubled and overtake one another. Everything
// waits on channels and timers only, so that it runs in a bubble of synctest.
//
// Locks: mu first, then a half's.
type Network struct {
	mu    sync.Mutex
	seed  uint64
	rngs  map[link]*rand.Rand
	min   time.Duration // latency of each message: from min to min+vary
	vary  time.Duration
	hosts map[string]*host
	links map[link]linkState
	// echo is the share of new connections to port echoPort whose first bytes come a second time, on another
	// connection: an old SYN, or a proxy that tries again.
	echo     float64
	echoPort string
	echoes   int

	version atomic.Uint64 // grows with each change of links
}

type host struct {
	ip        string
	off       bool // no power: it answers nothing, not even with a refusal
	crashes   int
	listeners map[string]*Listener
	packets   map[string]*Port
	ends      map[*Conn]bool
}

// NewNetwork returns a network whose latencies come from rng.
func NewNetwork(rng *rand.Rand) *Network {
	return &Network{seed: rng.Uint64(), rngs: map[link]*rand.Rand{}, min: 150 * time.Microsecond,
		vary: 350 * time.Microsecond, hosts: map[string]*host{}, links: map[link]linkState{}}
}

// rng returns the generator of a link. Its numbers depend neither on the traffic of other links nor on the order in
// which links are first used. The caller has mu.
func (n *Network) rng(l link) *rand.Rand {
	if n.rngs[l] == nil {
		name := fnv.New64a()
		fmt.Fprint(name, l.from, ">", l.to)
		n.rngs[l] = rand.New(rand.NewPCG(n.seed, name.Sum64()))
	}
	return n.rngs[l]
}

func (n *Network) host(ip string) *host {
	h := n.hosts[ip]
	if h == nil {
		h = &host{ip: ip, listeners: map[string]*Listener{}, packets: map[string]*Port{}, ends: map[*Conn]bool{}}
		n.hosts[ip] = h
	}
	return h
}

// Change sets what the link from one host to another does.
func (n *Network) Change(from, to string, f func(*linkState)) {
	n.mu.Lock()
	l := link{from, to}
	s := n.links[l]
	f(&s)
	n.links[l] = s
	n.version.Add(1)
	n.mu.Unlock()
	n.wakeAll()
}

// Heal makes all links good, and ends the echo.
func (n *Network) Heal() {
	n.mu.Lock()
	clear(n.links)
	n.echo = 0
	n.version.Add(1)
	n.mu.Unlock()
	n.wakeAll()
}

// SetEcho makes a share of the new connections to a port come twice.
func (n *Network) SetEcho(share float64, port string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.echo, n.echoPort = share, port
}

func (n *Network) wakeAll() {
	n.mu.Lock()
	var ends []*Conn
	for _, h := range n.hosts {
		for c := range h.ends {
			ends = append(ends, c)
		}
	}
	n.mu.Unlock()
	for _, c := range ends {
		c.in.wake()
		c.out.wake()
	}
}

// latency of one message over a link. The caller has mu.
func (n *Network) latency(l link) time.Duration {
	rng := n.rng(l)
	d := n.min + time.Duration(rng.Int64N(int64(n.vary)))
	s := n.links[l]
	if s.delay > 0 {
		d += s.delay/2 + time.Duration(rng.Int64N(int64(s.delay)))
	}
	if s.loss > 0 && rng.Float64() < s.loss {
		d += 200*time.Millisecond + time.Duration(rng.Int64N(int64(200*time.Millisecond))) // a retransmission
	}
	return d + untilScheduled(s.period)
}

// TCP's first timeouts for data and for a handshake. Each further one is twice as long.
const dataTimeout, handshakeTimeout = 200 * time.Millisecond, time.Second

// retransmissionsMax bounds a stall, because it is drawn in advance and so can outlast its fault.
const retransmissionsMax = 6

// backoff is how long one packet is retransmitted on a link that drops packets. The caller has mu.
func (n *Network) backoff(l link, timeout time.Duration) (stall time.Duration) {
	drop := n.links[l].drop
	for i := 0; drop > 0 && i < retransmissionsMax; i++ {
		lost := n.rng(l).Float64() < drop
		if !lost {
			break
		}
		stall += timeout << i
	}
	return stall
}

// stall is the backoff of a write. What is written during a stall arrives at its end. The caller has mu.
func (n *Network) stall(h *half) time.Duration {
	now := time.Now()
	if now.Before(h.stalledUntil) {
		return 0
	}
	stall := n.backoff(h.link, dataTimeout)
	h.stalledUntil = now.Add(stall)
	return stall
}

// byTraffic returns the connections from a host to an address, beginning with the one that has sent the most.
func (n *Network) byTraffic(from, hostport string) (conns []*Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.host(from).ends {
		if c.remote.String() == hostport {
			conns = append(conns, c)
		}
	}
	slices.SortFunc(conns, func(a, b *Conn) int { return b.out.sent - a.out.sent })
	return conns
}

func (n *Network) isCut(h *half) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts(h)
}

// cuts reports whether nothing arrives in one direction of a connection. The caller has mu.
func (n *Network) cuts(h *half) bool {
	return n.links[h.link].cut || n.links[h.opened].blocked || h.forgotten.Load()
}

// Crash takes a host's ends of all connections away. With power, the host has lost its power, and the other ends are
// told nothing. Otherwise only the process was killed, and the other ends are reset.
func (n *Network) Crash(ip string, power bool) {
	n.mu.Lock()
	h := n.host(ip)
	h.off = power
	h.crashes++
	ends, listeners, ports := h.ends, h.listeners, h.packets
	h.ends, h.listeners, h.packets = map[*Conn]bool{}, map[string]*Listener{}, map[string]*Port{}
	n.mu.Unlock()
	for _, l := range listeners {
		l.shut()
	}
	for _, p := range ports {
		p.shut()
	}
	for c := range ends {
		c.vanish(!power)
	}
}

// PowerOn lets a host be reached again. Ends of connections that it has forgotten are reset.
func (n *Network) PowerOn(ip string) {
	n.mu.Lock()
	n.host(ip).off = false
	var orphans []*Conn
	for _, h := range n.hosts {
		for c := range h.ends {
			if c.remote.ip == ip && c.peer.gone() {
				orphans = append(orphans, c)
			}
		}
	}
	n.mu.Unlock()
	for _, c := range orphans {
		c.in.reset(300 * time.Millisecond)
	}
}

// Break resets all connections between two hosts.
func (n *Network) Break(a, b string) {
	n.mu.Lock()
	var ends []*Conn
	for c := range n.host(a).ends {
		if c.remote.ip == b {
			ends = append(ends, c)
		}
	}
	n.mu.Unlock()
	for _, c := range ends {
		c.reset()
	}
}

// Listener is a net.Listener on one address of a host.
type Listener struct {
	n      *Network
	addr   addr
	accept chan net.Conn
	once   sync.Once
	done   chan struct{}
}

// Listen takes an address of a host that is on.
func (n *Network) Listen(hostport string) (*Listener, error) {
	a, err := parseAddr(hostport)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.host(a.ip)
	if h.listeners[a.port] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: a, Err: syscall.EADDRINUSE}
	}
	l := &Listener{n: n, addr: a, accept: make(chan net.Conn, 256), done: make(chan struct{})}
	h.listeners[a.port] = l
	return l, nil
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.n.mu.Lock()
	if h := l.n.host(l.addr.ip); h.listeners[l.addr.port] == l {
		delete(h.listeners, l.addr.port)
	}
	l.n.mu.Unlock()
	l.shut()
	return nil
}

func (l *Listener) shut() {
	l.once.Do(func() {
		close(l.done)
		for {
			select {
			case c := <-l.accept:
				_ = c.Close()
			default:
				return
			}
		}
	})
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// Dial connects a host with an address. Over a cut link, or with a host without power, it hangs until ctx ends; without
// a listener it is refused.
func (n *Network) Dial(ctx context.Context, from, hostport string) (net.Conn, error) {
	return n.processOn(from).dial(ctx, "tcp", hostport)
}

// process is what runs on a host until the host's next crash. The goroutines of a killed broker run on for a while,
// even beside its successor, so their dials must fail.
type process struct {
	n       *Network
	ip      string
	crashes int // of the host, before the process began
}

func (n *Network) processOn(ip string) process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return process{n, ip, n.host(ip).crashes}
}

func (p process) dial(ctx context.Context, _, hostport string) (net.Conn, error) {
	n, from := p.n, p.ip
	a, err := parseAddr(hostport)
	if err != nil {
		return nil, err
	}
	for {
		n.mu.Lock()
		wait := n.latency(link{from, a.ip}) + n.latency(link{a.ip, from})
		wait += n.backoff(link{from, a.ip}, handshakeTimeout) + n.backoff(link{a.ip, from}, handshakeTimeout)
		n.mu.Unlock()
		if err := sleep(ctx, wait); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: a, Err: os.ErrDeadlineExceeded}
		}
		c, err := p.connect(a)
		if c != nil || err != nil {
			return c, err
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil { // the next SYN
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: a, Err: os.ErrDeadlineExceeded}
		}
	}
}

// connect tries once; neither a connection nor an error means silence.
func (p process) connect(a addr) (net.Conn, error) {
	n, from := p.n, p.ip
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.host(from).crashes != p.crashes {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: a, Err: net.ErrClosed}
	}
	h := n.host(a.ip)
	there, back := n.links[link{from, a.ip}], n.links[link{a.ip, from}]
	if h.off || there.cut || there.blocked || back.cut {
		return nil, nil
	}
	l := h.listeners[a.port]
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: a, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	if l == nil {
		return nil, refused
	}
	near, far := n.pair(addr{from, "0"}, a)
	select {
	case l.accept <- far:
	default:
		near.drop()
		far.drop()
		return nil, refused
	}
	if a.port == n.echoPort && n.rng(link{from, a.ip}).Float64() < n.echo {
		if ghost, mirror := n.pair(addr{from, "0"}, a); offer(l, mirror) {
			n.echoes++
			near.echo = ghost
		} else {
			ghost.drop()
			mirror.drop()
		}
	}
	return near, nil
}

func offer(l *Listener, c *Conn) bool {
	select {
	case l.accept <- c:
		return true
	default:
		return false
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// addr is an address of the network.
type addr struct{ ip, port string }

func parseAddr(hostport string) (addr, error) {
	ip, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return addr{}, fmt.Errorf("sim: address %q: %w", hostport, err)
	}
	return addr{ip, port}, nil
}

// Network implements net.Addr.
func (addr) Network() string { return "tcp" }

// String implements net.Addr.
func (a addr) String() string { return net.JoinHostPort(a.ip, a.port) }

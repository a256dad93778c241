package mosquitto

import (
	"bufio"
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

const cleanupTimeout = 10 * time.Second

// session is one run of a scenario. Each connection has a goroutine that reads it, and Close waits for them.
type session struct {
	server    *harness.Server
	namespace string
	readers   sync.WaitGroup
	guarded   guardedMosquitto
	timedOut  bool // the current step has waited in vain

	mu          sync.Mutex // guards the rest, and the connections
	changed     chan struct{}
	connections []*connection
	named       map[string]*connection
	clientIDs   map[string]map[uint16]string // see connection.delivered
	retained    map[string]bool              // the topics that may have a retained message
	packetID    uint16

	watchesStatistics bool // a step has subscribed to one
}

func open(_ context.Context, server *harness.Server, namespace string) (harness.Session, error) {
	return &session{server: server, namespace: namespace, changed: make(chan struct{}, 1),
		named: map[string]*connection{}, clientIDs: map[string]map[uint16]string{}, retained: map[string]bool{}}, nil
}

func (s *session) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// await waits until a condition holds, which it checks under the lock.
func (s *session) await(call harness.Call, condition func() bool) {
	holds := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return condition()
	}
	timeout := time.After(call.Patience())
	for !holds() {
		select {
		case <-s.changed:
		case <-timeout:
			s.timedOut = true
			return
		case <-call.Context.Done():
			return
		}
	}
}

// qualified puts a topic name or filter below the namespace. A name that begins with $ or ^ stays at the top, and has
// the namespace where it says %n. The ^ is removed.
func (s *session) qualified(name string) string {
	if rest, ok := strings.CutPrefix(name, "$share/"); ok && strings.Contains(rest, "/") {
		group, filter, _ := strings.Cut(rest, "/")
		return "$share/" + group + "/" + s.qualified(filter)
	}
	if name == "" || name[0] == '$' || name[0] == '^' {
		return strings.ReplaceAll(strings.TrimPrefix(name, "^"), "%n", s.namespace)
	}
	return s.namespace + "/" + name
}

// shown undoes qualified.
func (s *session) shown(text string) string {
	return strings.ReplaceAll(strings.TrimPrefix(text, s.namespace+"/"), s.namespace, "%n")
}

func (s *session) Do(call harness.Call) []string {
	s.timedOut = false
	var direct []string
	switch call.Verb {
	case "connect":
		direct = s.connect(call)
	case "acl":
		return s.addACL(call)
	case "tool":
		direct = s.runTool(call)
	case "statistics":
		return s.statistics(call)
	case "tally":
		return s.tally(call)
	case "receive":
	default:
		direct = s.act(call)
	}
	s.ping(call)
	s.ping(call)
	if s.timedOut {
		direct = append(direct, "a request has no response")
	}
	var reported map[*connection][ranks]int
	lines := call.Settle(func() []string {
		var arrived []string
		s.locked(func() { arrived, reported = s.arrived() })
		return slices.Concat(direct, arrived)
	})
	s.locked(func() {
		for c, counts := range reported {
			for r, n := range counts {
				c.lines[r] = c.lines[r][n:]
			}
		}
	})
	return lines
}

// ping makes a round trip on each connection. Mosquitto has one thread, so it has then sent all that is due, however
// slow the machine is. A connection with a keep-alive below an hour stays silent.
func (s *session) ping(call harness.Call) {
	s.locked(func() {
		for _, c := range s.connections {
			if c.accepted && !c.closed && c.options.Int("keep-alive", 3600) >= 3600 {
				c.fences++
				c.send(&packets.Pingreq{})
			}
		}
	})
	s.awaitFences(call)
}

func (s *session) awaitFences(call harness.Call) {
	s.await(call, func() bool {
		return !slices.ContainsFunc(s.connections, func(c *connection) bool { return c.fences > 0 && !c.closed })
	})
}

// arrived returns the lines of all connections, and how many each has. The lines of a pool are sorted, because the
// server chooses the member that gets a message.
func (s *session) arrived() (lines []string, counts map[*connection][ranks]int) {
	byName, pools := map[string][]string{}, map[string]bool{}
	counts = map[*connection][ranks]int{}
	for _, c := range s.connections {
		name := cmp.Or(c.options.Option("pool"), c.name)
		pools[name] = name != c.name
		var count [ranks]int
		for r, own := range c.lines {
			count[r] = len(own)
			byName[name] = append(byName[name], shortened(own)...)
		}
		counts[c] = count
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if pools[name] {
			slices.Sort(byName[name])
		}
		for _, line := range byName[name] {
			lines = append(lines, name+": "+line)
		}
	}
	return lines, counts
}

func (s *session) Close() {
	s.locked(func() {
		for _, c := range s.connections {
			c.send(&packets.Disconnect{})
			_ = c.socket.Close()
		}
	})
	s.readers.Wait()
	s.guarded.stop()
	for id := range s.clientIDs {
		s.cleanUp(id)
	}
	var deletions []packets.Packet
	for topic := range s.retained {
		deletions = append(deletions, &packets.Publish{Topic: topic, Retain: true})
	}
	s.cleanUp(s.namespace, deletions...)
}

// cleanUp deletes the session of a client ID, and sends some packets in its name.
func (s *session) cleanUp(clientID string, more ...packets.Packet) {
	socket, err := net.DialTimeout("tcp", s.server.Addr("mqtt", 0), cleanupTimeout)
	if err != nil {
		return
	}
	defer socket.Close()
	_ = socket.SetDeadline(time.Now().Add(cleanupTimeout))
	connect := &packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, CleanStart: true, ClientID: clientID}
	for _, p := range slices.Concat([]packets.Packet{connect}, more, []packets.Packet{&packets.Disconnect{}}) {
		_, _ = p.WriteTo(socket)
	}
	for in := bufio.NewReader(socket); err == nil; {
		_, err = decode(in, 5)
	}
}

package preauth

import (
	"net"
	"net/netip"
	"slices"
)

// waitingLine holds connections by client address, and lets the addresses take turns. The zero value is empty.
type waitingLine struct {
	count    int
	bySource map[netip.Prefix]*source
	turns    []*source // the next one first
}

// source has the waiting connections of one address, oldest first. It has at least one.
type source struct {
	network netip.Prefix
	conns   []net.Conn
}

// networkOf returns a client's IPv4 address, or its IPv6 /64 network, in which one host can choose any address.
func networkOf(conn net.Conn) netip.Prefix {
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	addr := tcp.AddrPort().Addr().Unmap()
	return netip.PrefixFrom(addr, min(addr.BitLen(), 64)).Masked()
}

func (w *waitingLine) push(conn net.Conn) {
	if w.bySource == nil {
		w.bySource = map[netip.Prefix]*source{}
	}
	network := networkOf(conn)
	s := w.bySource[network]
	if s == nil {
		s = &source{network: network}
		w.bySource[network] = s
		w.turns = append(w.turns, s)
	}
	s.conns = append(s.conns, conn)
	w.count++
}

// pop removes the oldest connection of the address whose turn it is. The line must not be empty.
func (w *waitingLine) pop() net.Conn {
	s := w.turns[0]
	w.turns = append(w.turns[1:], s)
	return w.remove(s, 0)
}

// dropFromLongest removes the newest connection of the address that has the most. The line must not be empty.
func (w *waitingLine) dropFromLongest() net.Conn {
	longest := w.turns[0]
	for _, s := range w.turns {
		if len(s.conns) >= len(longest.conns) {
			longest = s
		}
	}
	return w.remove(longest, len(longest.conns)-1)
}

func (w *waitingLine) remove(s *source, i int) net.Conn {
	conn := s.conns[i]
	s.conns = slices.Delete(s.conns, i, i+1)
	w.count--
	if len(s.conns) == 0 {
		delete(w.bySource, s.network)
		w.turns = slices.DeleteFunc(w.turns, func(other *source) bool { return other == s })
	}
	return conn
}

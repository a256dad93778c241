package transport

import (
	"cmp"
	"errors"
	"math/bits"
	"time"

	"github.com/hashicorp/raft"
)

// One goroutine reads, decrypts and verifies all that a connection carries. So brokers with many cores have several
// data connections to each peer, called lanes. A group's ID decides its lane, which keeps its appends in order.
//
// Lane 0 has purposeData, and the peer's welcome on it says how many lanes the peer wants. Older releases say nothing,
// and get one. Each lane has an equal part of the peer's limit of queued bytes, so a blocked lane stops no other.
const (
	lanesMax = 16
	// laneBytesMin is the smallest part of MaxSendBytes for a lane. A single entry may exceed the part.
	laneBytesMin = 1 << 20
	// purposeLanes plus n is the purpose of lane n, from 1 on. The number is the protocol's.
	purposeLanes purpose = 128
)

// furtherLane reports whether a connection is a data connection other than the first.
func (p purpose) furtherLane() bool { return p > purposeLanes && p < purposeLanes+lanesMax }

func (p purpose) data() bool { return p == purposeData || p.furtherLane() }

// laneOf hashes the ID, because the groups that one broker leads often have IDs at equal distances.
func laneOf(id GroupID, lanes int) int {
	const multiplier = 0x9E3779B97F4A7C15 // 2^64 divided by the golden ratio
	hash := uint64(id) * multiplier
	lane, _ := bits.Mul64((hash^hash>>32)*multiplier, uint64(lanes))
	return int(lane)
}

// liveConn returns the connection for the group's appends to a follower that keeps up. Lane 0 replaces a lane that
// cannot be connected. The connection may change between two requests, as livePurpose explains.
func (g *Group) liveConn(target raft.ServerAddress) (*conn, error) {
	first, err := g.t.connTo(target, g.livePurpose(), g.closed)
	if err != nil {
		return nil, err
	}
	lane := laneOf(g.id, first.lanes)
	if lane == 0 {
		return first, nil
	}
	use := purposeLanes + purpose(lane)
	if p := g.t.peer(target); p.dialFailed(use) {
		c, _, _ := p.line(use) // dials again in the background
		return cmp.Or(c, first), nil
	}
	c, err := g.t.connTo(target, use, g.closed)
	if errors.Is(err, ErrUnreachable) {
		return first, nil
	}
	return c, err
}

// dialFailed reports whether the last dial for a purpose has failed.
func (p *peer) dialFailed(use purpose) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lines[use]
	return l != nil && l.backoff > 0
}

// joinLanes makes a dialled data connection one of its peer's lanes. wanted is the number in the peer's welcome.
func (c *conn) joinLanes(wanted uint8) {
	c.lanes = max(1, min(c.t.cfg.DataConnections, int(wanted), int(c.out.maxBytes/laneBytesMin)))
	c.out.maxBytes /= int64(c.lanes)
	c.loads.maxBytes /= int64(c.lanes)
}

// appendLimit is how many bytes of entries one frame may have, unless it has only one entry.
func (c *conn) appendLimit() int {
	return min(c.t.cfg.MaxAppendBytes, max(int(c.out.maxBytes), laneBytesMin))
}

// transit is how long bytes take on the slowest link, while each other lane sends as much, up to its part.
func (c *conn) transit(bytes int64) time.Duration {
	others := int64(max(c.lanes-1, 0))
	return transit(bytes + others*min(bytes, c.out.maxBytes))
}

package membership

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// convergeEvery is the pause between exchanges while members join.
	convergeEvery = 300 * time.Millisecond
	// convergeRounds is how many exchanges follow the last join.
	convergeRounds = 3
	// packetMembers is about how many members a gossip packet describes. Smaller clusters need no exchanges.
	packetMembers = 5
)

// converge exchanges the whole member list with random members for as long as members join. When dozens start at once,
// gossip misses some of them on some brokers, and memberlist's own exchanges are 30 to 90 s apart. Until then, such a
// broker would tell clients that the missed member's partitions have no leader.
func (m *Membership) converge() {
	var due <-chan time.Time
	for left := 0; ; {
		select {
		case <-m.done:
			return
		case <-m.joined:
			left = convergeRounds
		case <-due:
			due, left = nil, left-1
			others := slices.DeleteFunc(m.Members(), func(o Member) bool { return o.State != Alive || o.ID == m.cfg.Meta.ID })
			if len(others) >= packetMembers {
				_ = m.joinOne(others[rand.N(len(others))].GossipAddr) // the next round asks another
			}
		}
		if due == nil && left > 0 {
			due = time.After(convergeEvery)
		}
	}
}

func (m *Membership) noteJoin() {
	select {
	case m.joined <- struct{}{}:
	default:
	}
}

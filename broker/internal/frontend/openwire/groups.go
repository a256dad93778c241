package openwire

import (
	"hash/maphash"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// groupsMax limits the message groups that a connection remembers. Beyond it, the connection forgets all of them.
const groupsMax = 4096

var groupSeed = maphash.MakeSeed()

// opensGroup returns JMSXGroupFirstForConsumer. Applications drop what they have cached for the group then, so it is
// true in doubt. It needs conn.mu.
func (k *consumer) opensGroup(d *jms.Delivery) bool {
	c, m, from := k.c, d.Message, d.From()
	if m.GroupID == "" || k.browser || from.Kind != jms.Queue && from.Kind != jms.TempQueue {
		return false
	}
	key := maphash.Comparable(groupSeed, struct {
		consumer     codec.ID
		queue, group string
	}{k.id, from.Name, m.GroupID})
	_, known := c.groups[key]
	if m.GroupSequence < 0 {
		delete(c.groups, key)
		return !known
	}
	if c.groups == nil || !known && len(c.groups) >= groupsMax {
		c.groups = map[uint64]struct{}{}
	}
	c.groups[key] = struct{}{}
	return !known || m.GroupSequence == 1
}

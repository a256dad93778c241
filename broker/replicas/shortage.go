package replicas

import (
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// shortageLasts is how long a broker remembers that a replica did not fit. The controller moves the replica away at
// once. If the broker forgot then, two small brokers could pass the replica back and forth while a third has space.
const shortageLasts = 5 * time.Minute

// shortages are the new replicas of compacted partitions whose files did not fit on the disk. Such a replica copies
// all files or none, so it never fills the disk, and the free space alone does not show that the repair is stuck.
type shortages struct{ byGroup sync.Map }

type shortage struct {
	bytes int64 // the free space that the copy needs, the reserve included
	at    time.Time
}

func (s *shortages) note(g transport.GroupID, bytes int64) {
	s.byGroup.Store(g, shortage{bytes, time.Now()})
}

func (s *shortages) forget(g transport.GroupID) { s.byGroup.Delete(g) }

// SpaceNeeded returns the free bytes needed by the largest replica that recently did not fit on the disk, or 0.
func (m *Manager) SpaceNeeded() (bytes int64) {
	for group, value := range m.shortages.byGroup.Range {
		if s := value.(shortage); time.Since(s.at) < shortageLasts {
			bytes = max(bytes, s.bytes)
		} else {
			m.shortages.byGroup.CompareAndDelete(group, value)
		}
	}
	return bytes
}

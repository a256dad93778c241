package partition

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// A state below spacedStateBytes gets a checkpoint at the end of every segment.
	spacedStateBytes = 256 << 10
	// A larger state gets one after spacingFactor times its size in entries, after spacingBytesMax, or after
	// spacingTimeMax. Segments of the default size therefore all get one.
	spacingFactor   = 4
	spacingBytesMax = 32 << 20
	spacingTimeMax  = time.Minute
)

// boundarySpacing decides which segments get a checkpoint at their end. With small segments and a large state, a
// checkpoint for each would make every replica encode and write many times what clients send. A segment without one is
// removed together with the next that has one.
//
// Only a group without records omits any. An omitted checkpoint cannot be made later, so on a partition that becomes
// idle, deleted and archived records would stay on disk, and the last segments would not be compacted.
//
// state.mu guards the fields that are not atomic.
type boundarySpacing struct {
	enabled      bool          // Config.OnlyMachine
	omitted      raftlog.Index // the newest end of a segment that got no checkpoint
	savedAt      time.Time     // when one last got a checkpoint
	appliedBytes int64         // since then
	requiredUpTo atomic.Uint64 // an index
}

func (s *boundarySpacing) due(end raftlog.Index, stateBytes int64) bool {
	if !s.enabled || stateBytes < spacedStateBytes || uint64(end) <= s.requiredUpTo.Load() {
		return true
	}
	return s.appliedBytes >= min(spacingFactor*stateBytes, spacingBytesMax) || time.Since(s.savedAt) >= spacingTimeMax
}

func (s *boundarySpacing) restart() { s.savedAt, s.appliedBytes = time.Now(), 0 }

// require asks for a checkpoint for the segments that end before sealed is called. A replica seals a segment early in
// order to remove it, and no later one may follow.
func (s *boundarySpacing) require(log interface{ LastIndex() (uint64, error) }) (sealed func()) {
	s.requiredUpTo.Store(math.MaxUint64)
	return func() {
		if last, err := log.LastIndex(); err == nil {
			s.requiredUpTo.Store(last)
		}
	}
}

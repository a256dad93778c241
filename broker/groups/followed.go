package groups

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// followedOffsets has the offsets of the running groups in the last sample. The time of a commit does not show
// progress, because Java's client and aiokafka also commit the offsets that have not changed.
type followedOffsets struct {
	mu      sync.Mutex
	commits map[lagKey][]commit
}

// follow compares a sample with the previous one, and replaces it.
func (f *followedOffsets) follow(lags []*topicLag, topics topicSamples, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := make(map[lagKey][]commit, len(lags))
	for _, l := range lags {
		key, partitions := lagKey{l.Group, l.Topic}, topics[l.Topic]
		for _, c := range l.commits {
			c, known := f.find(key, c)
			if !known {
				c.seenTime = now.UnixMilli()
			}
			if c.partition >= 0 && int(c.partition) < len(partitions) && partitions[c.partition].bounds.Leads {
				unread := partitions[c.partition].unread(c.offset)
				if known && unread > c.unread {
					c.growthTime = now.UnixMilli()
				}
				c.unread = unread
			}
			next[key] = append(next[key], c)
		}
	}
	f.commits = next
}

// find returns c as the last sample has it, or c itself if the offset has changed. The caller holds mu.
func (f *followedOffsets) find(key lagKey, c commit) (_ commit, known bool) {
	list := f.commits[key]
	i, ok := slices.BinarySearchFunc(list, c, func(x, y commit) int { return cmp.Compare(x.partition, y.partition) })
	if !ok || list[i].offset != c.offset {
		return c, false
	}
	return list[i], true
}

// fill sets SeenTime and GrowthTime.
func (f *followedOffsets) fill(d *api.GroupDescription) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range d.Offsets {
		o := &d.Offsets[i]
		c, _ := f.find(lagKey{d.Group, o.Topic}, commit{partition: o.Partition, offset: o.Offset})
		o.SeenTime, o.GrowthTime = c.seenTime, c.growthTime
	}
}

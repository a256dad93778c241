package journal

import "time"

// A copy in the journal costs bandwidth, and saves the operations of a sync. So the rule is:
//
//	A file's writes are copied while less than syncCost of them waits to become durable.
//	With more, the file is synced by itself, and they are written once.
//
// The rule follows the load without measuring the disk. When the disk falls behind, more of each busy file waits, and
// its own sync covers more. Under a light load the bandwidth is free, and a commit is quicker than a sync of a file,
// which also has to store the file's new extent. So twice as much may be copied then.

const (
	// syncCost is how many bytes take a disk as long as a sync of one file. A gp3 volume has one operation for 43 KiB
	// of its bandwidth.
	syncCost = 48 << 10
	// A load is light up to lightRate bytes per second, in bursts of up to lightWindow at that rate.
	lightRate, lightWindow = 2 << 20, 250 * time.Millisecond
)

// copyMax is syncCost, unless the journal is too small to hold many such copies.
func (r *ring) copyMax() int { return int(min(syncCost, r.least/32)) }

// hasMemoryLocked bounds the copies that wait for a commit. Those whose sync may never come get at most half of that.
func (j *FS) hasMemoryLocked(cost int, eager bool) bool {
	r, pending := j.ring, int64(j.copied+cost)
	if !eager && pending > r.least/4 {
		return false
	}
	return pending+r.queued.Load() <= max(r.least/2, r.target.Load()/8)
}

// admitsLocked says whether the journal takes a write. eager says that a sync will follow.
func (j *FS) admitsLocked(n *node, size int, eager bool) bool {
	if n.last == nil || n.last.taken.Load() {
		n.queued = 0
	}
	cost, most := n.cost(size), j.ring.copyMax()
	if eager && j.load.light() {
		most *= 2
	}
	return n.queued+n.pendingBytes+cost <= most && j.hasMemoryLocked(cost, eager) && !j.overtakes(n)
}

// load is a leaky bucket of the appends to all files, whether or not they are copied.
type load struct {
	backlog time.Duration // at lightRate
	at      time.Time
}

func (l *load) add(size int) {
	now := time.Now()
	left := max(l.backlog-now.Sub(l.at), 0)
	l.backlog = min(left+time.Duration(size)*time.Second/lightRate, 2*lightWindow)
	l.at = now
}

// light is as of the last add.
func (l *load) light() bool { return l.backlog < lightWindow }

package journal

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// commit is a group of records that become durable together.
type commit struct {
	frame  []byte   // room for the header, then the records; nil once the commit is done
	pooled *[]byte  // takes frame back to frameBuffers
	gone   []string // paths that a replay removes
	// filling counts the reservations in frame that have no data yet.
	filling sync.WaitGroup

	ring  *ring
	taken atomic.Bool // it has left the queue
	// ring.mu guards these four.
	wake    sync.Cond // the commit is done, or the ring needs a leader
	waiters int
	done    bool // the commit is durable or has failed
	err     error

	seq      uint64
	pos, end int64
	began    time.Time // when the frame was written
	// applying counts the changes that begin in the file system only now that the commit is durable.
	applying sync.WaitGroup
	settled  atomic.Bool // no replay needs it: the files hold all of it, and the journal says so
}

// size is the number of bytes in the records.
func (c *commit) size() int { return len(c.frame) - headerSize }

// frameBuffers keeps the memory of commit.frame.
var frameBuffers = sync.Pool{New: func() any { return new(make([]byte, headerSize, block)) }}

// ring is the journal's file: frames one behind the other, and from the end back to the beginning. There is no
// goroutine that writes. A goroutine that waits for a commit becomes the leader if there is none, and writes the queue
// up to that commit. So no commit depends on the goroutine that added it, which may be waiting for something else.
type ring struct {
	file vfs.File
	tree vfs.Tree // all that the journal has records of
	sizing
	salt    uint64
	fail    func(error)
	onSync  func(time.Duration)
	slots   chan struct{} // holds one value while the files are being synced
	bg      sync.WaitGroup
	perFile perFile
	buffers buffers
	queued  atomic.Int64 // bytes of the records in queue

	mu      sync.Mutex
	queue   []*commit // not written yet
	leading bool
	live    []*commit // durable, oldest first; a replay needs them
	synced  []*commit // the files hold them, and the next frame will say so
	gone    pathCount // what a replay of any of these would remove
	settles bool      // a sync of the files has begun in the background
	err     error     // final
	// written has the files whose content the commits in queue and live change, and named the paths that come or go.
	written, named lastCommits

	// Only the leader's.
	direct pageWriter
	seq    uint64
	head   int64 // where the next frame goes
	floor  int64 // where the oldest frame is that the newest durable frame asks a replay for
}

// commitBytes is the size from which on a commit takes no more records.
func (r *ring) commitBytes() int { return int(min(1<<20, r.least/8)) }

// add puts records into the next commit, which is written once somebody waits for it or for a later one. applies says
// that the caller changes the file system afterwards: it then calls wait and applying.Done.
func (r *ring) add(records []record, applies bool) *commit {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.nextLocked()
	for _, rec := range records {
		c.growLocked(recordHead + len(rec.path) + len(rec.data))
		r.extendLocked(c, appendRecord(c.frame, rec), rec.kind, rec.path)
		if rec.kind == kindGone {
			c.gone = append(c.gone, rec.path)
			r.gone.add(rec.path)
		}
	}
	if applies {
		c.applying.Add(1)
	}
	return c
}

// reservation is the place for the data of a record in a commit. The commit is not written before fill, so the caller
// must neither take a lock nor wait until it has called that.
type reservation struct {
	commit *commit
	data   []byte
}

func (s reservation) fill(bufs [][]byte) {
	copyVec(s.data, bufs)
	s.commit.filling.Done()
}

// reserveWrite is add for the record of one write of size bytes, which the caller copies without the journal's locks.
func (r *ring) reserveWrite(path string, pos int64, size int) reservation {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.nextLocked()
	c.growLocked(recordHead + len(path) + size)
	head := appendRecordHead(c.frame, kindWrite, path, pos, size)
	r.extendLocked(c, head[:len(head)+size], kindWrite, path)
	c.filling.Add(1)
	return reservation{c, c.frame[len(head):]}
}

// growLocked makes room for n more bytes. The frame must not move while a reservation refers to it.
func (c *commit) growLocked(n int) {
	if cap(c.frame)-len(c.frame) < n {
		c.filling.Wait()
		c.frame = slices.Grow(c.frame, max(n, len(c.frame)))
	}
}

// nextLocked returns the commit that takes records.
func (r *ring) nextLocked() *commit {
	if n := len(r.queue); n > 0 && r.queue[n-1].size() < r.commitBytes() {
		return r.queue[n-1]
	}
	c := &commit{ring: r, wake: sync.Cond{L: &r.mu}, pooled: frameBuffers.Get().(*[]byte)}
	c.frame = (*c.pooled)[:headerSize]
	r.queue = append(r.queue, c)
	return c
}

// extendLocked replaces the frame of a commit by one that has one more record, of a path.
func (r *ring) extendLocked(c *commit, frame []byte, k kind, path string) {
	r.queued.Add(int64(len(frame) - len(c.frame)))
	c.frame = frame
	if k == kindWrite || k == kindSize {
		r.written[path] = c
	} else {
		r.named[path] = c
	}
}

// addEach is add for records that need not become durable together. There may be too many of them for one commit. It
// returns the last commit, or nil if there are no records.
func (r *ring) addEach(records []record) (last *commit) {
	for i := range records {
		last = r.add(records[i:i+1], false)
	}
	return last
}

// removes says whether a replay would remove one of the paths.
func (r *ring) removes(paths ...string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(paths, func(p string) bool { return r.gone[p] > 0 })
}

// pathCount is how many commits name a path.
type pathCount map[string]int

func (n pathCount) add(path string) { n[path]++ }

func (n pathCount) remove(paths []string) {
	for _, p := range paths {
		if n[p]--; n[p] == 0 {
			delete(n, p)
		}
	}
}

// Wait implements vfs.Commit.
func (c *commit) Wait() error { return c.ring.wait(c) }

// wait returns when a commit and all before it are durable, or the final error of the journal.
func (r *ring) wait(c *commit) error {
	if r.awaitOrLead(c) {
		// Goroutines that are ready to run may have records, too, or something to send. The sync would keep them from
		// this processor.
		runtime.Gosched()
		r.writeUpTo(c)
	}
	return c.err
}

// awaitOrLead waits until a commit is done or the ring has no leader. In the second case the caller is the leader.
func (r *ring) awaitOrLead(c *commit) (leads bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.leading && !c.done {
		c.waiters++
		c.wake.Wait()
		c.waiters--
	}
	if c.done {
		return false
	}
	r.leading = true
	return true
}

// writeUpTo stores the commits of the queue up to last. The caller is the leader until then.
func (r *ring) writeUpTo(last *commit) {
	for {
		c, err := r.takeFirst()
		c.filling.Wait()
		if err == nil {
			err = r.store(c)
		}
		r.finish(c, err, c == last)
		if c == last {
			return
		}
	}
}

// takeFirst takes the first commit from the queue. The error is the final one of the journal.
func (r *ring) takeFirst() (*commit, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.queue[0]
	r.queue = slices.Delete(r.queue, 0, 1)
	r.queued.Add(-int64(c.size()))
	c.taken.Store(true)
	return c, r.err
}

// finish wakes those who wait for a commit. A leader that resigns also wakes one who waits for a later commit.
func (r *ring) finish(c *commit, err error, resigns bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*c.pooled = c.frame
	frameBuffers.Put(c.pooled)
	c.frame, c.pooled = nil, nil
	c.done, c.err = true, err
	if err == nil {
		r.live = append(r.live, c)
		r.settleSoon()
	}
	c.wake.Broadcast()
	if !resigns {
		return
	}
	r.leading = false
	if i := slices.IndexFunc(r.queue, func(c *commit) bool { return c.waiters > 0 }); i >= 0 {
		r.queue[i].wake.Signal()
	}
}

// store finds room for a commit and makes it durable there. Where there is none, the files have to be synced first.
// That is enough: commitBytes, twice copyMax and two paths are less than a third of the smallest journal.
func (r *ring) store(c *commit) error {
	n := frameSize(c.size())
	if err := r.resize(n); err != nil {
		return r.failed(err)
	}
	for range 2 {
		if pos, ok := r.place(r.head, n); ok {
			if _, ok := r.place(pos+n, block); ok { // an empty frame always has room: it is what makes more
				return r.put(c, r.alignLarge(pos, n))
			}
		}
		if err := r.settle(); err != nil {
			return r.failed(err)
		}
		if err := r.putEmpty(); err != nil {
			return err
		}
	}
	return r.failed(fmt.Errorf("a commit of %d bytes does not fit into a journal of %d", n, r.size.Load()))
}

// place finds the position of a frame of n bytes, if there is one between head and floor.
func (r *ring) place(head, n int64) (int64, bool) {
	switch {
	case head < r.floor:
		return head, head+n < r.floor
	case head+n <= r.size.Load():
		return head, true
	}
	return block, block+n < r.floor
}

// putEmpty tells a later replay how much of the journal is in the files by now.
func (r *ring) putEmpty() error {
	pos, ok := r.place(r.head, block)
	if !ok {
		return r.failed(fmt.Errorf("no room for a frame between %d and %d", r.head, r.floor))
	}
	return r.put(&commit{frame: make([]byte, headerSize, block)}, pos)
}

// put writes a frame and syncs it.
func (r *ring) put(c *commit, pos int64) error {
	c.seq, c.pos, c.end = r.seq+1, pos, pos+frameSize(c.size())
	from, floor := c.seq, pos
	r.mu.Lock()
	if len(r.live) > 0 {
		from, floor = r.live[0].seq, r.live[0].pos
	}
	synced := r.synced
	r.synced = nil
	r.mu.Unlock()
	c.frame = sealFrame(c.frame, r.salt, c.seq, from)
	c.began = time.Now() // a direct write is a part of the wait for the disk
	if err := r.writeFrame(c.frame, pos); err != nil {
		return r.failed(err)
	}
	if err := r.timedFrom(c.began, r.file.Datasync); err != nil {
		return r.failed(err)
	}
	r.seq, r.head, r.floor = c.seq, c.end, floor
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range synced {
		c.settled.Store(true)
		r.gone.remove(c.gone)
	}
	return nil
}

// timed tells whoever counts them how long a sync took.
func (r *ring) timed(sync func() error) error { return r.timedFrom(time.Now(), sync) }

func (r *ring) timedFrom(began time.Time, sync func() error) error {
	err := sync()
	if r.onSync != nil {
		r.onSync(time.Since(began))
	}
	return err
}

// failed ends the journal for good: after a failed sync nobody knows what is on the disk.
func (r *ring) failed(cause error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = fmt.Errorf("%w: %w", ErrFailed, cause)
		if r.fail != nil {
			r.fail(r.err)
		}
	}
	return r.err
}

// close settles and closes the file. Nobody may wait for a commit any more.
func (r *ring) close() error {
	r.bg.Wait()
	err := r.settleAll()
	r.bg.Wait()
	if err == nil {
		err = r.shrinkEmpty()
	}
	r.buffers.stop()
	r.direct.close()
	for _, c := range []interface{ Close() error }{r.tree, r.file} {
		if cerr := c.Close(); err == nil {
			err = cerr
		}
	}
	return err
}

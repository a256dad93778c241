package tiering

import (
	"container/list"
	"context"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	chunkBytes = 1 << 20
	// itemOverhead is charged for each item, so that tiny objects cannot fill the memory.
	itemOverhead = 1 << 10
	// wholeItem is the chunk number of an object's index, and of a page. spanItem is that of a span.
	wholeItem, spanItem = -1, -2
)

var chunkBuffers = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

var evictChunk = buggify.New("tiered-cache", 4)

type key struct {
	name  string
	chunk int64
	span  partition.RemoteSpan
}

// item is a chunk, a span, an index or a page. Its loader sets the results before loaded is closed.
type item struct {
	key
	size   int64
	loaded chan struct{}
	data   []byte
	index  *raftlog.Object
	err    error

	// The cache's mu guards the rest.
	users  int           // the loader and the readers
	loans  int           // responses that refer to data; see lend
	unread bool          // it was read ahead, and no reader has come
	idle   *list.Element // set while it has no users
}

// pooled reports whether the item takes one of chunkBuffers. The last chunk of a segment does unless it is short.
func (it *item) pooled() bool {
	return it.chunk != wholeItem && it.size > chunkBytes/4*3 && it.size <= chunkBytes
}

// cost is what the item counts against the cache's limit.
func (it *item) cost() int64 {
	if it.pooled() {
		return chunkBytes + itemOverhead
	}
	return it.size + itemOverhead
}

// cache holds items up to a limit, which includes those that are being loaded. It drops the least recently used first,
// but keeps indexes and pages while these take less than half of it: every read of an object needs them again.
// A reader holds one item at a time, so waiting for room cannot deadlock.
type cache struct {
	limit int64

	mu              sync.Mutex
	items           map[key]*item
	spans           map[string][]partition.RemoteSpan // those in items, by object
	idle, idleWhole list.List                         // oldest first
	used, unread    int64
	whole           int64         // the cost of the indexes and pages in items
	released        chan struct{} // closed by the next release; nil: nobody waits
}

// get returns a loaded item, which the caller releases. If the item is new, get calls load, which must not block.
func (c *cache) get(ctx context.Context, k key, size int64, load func(*item)) (*item, error) {
	it, fresh, released := c.hold(k, size)
	for ; it == nil; it, fresh, released = c.hold(k, size) {
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if fresh {
		load(it)
	}
	var err error
	select {
	case <-it.loaded:
		err = it.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		c.release(it)
		return nil, err
	}
	return it, nil
}

// hasChunks reports whether the chunks from first to last are loaded or being loaded.
func (c *cache) hasChunks(name string, first, last int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for first <= last && c.items[key{name: name, chunk: first}] != nil {
		first++
	}
	return first > last
}

// spanAt returns a span in the cache that has the beginning of want, or else want.
func (c *cache) spanAt(name string, want partition.RemoteSpan) partition.RemoteSpan {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, span := range c.spans[name] {
		if span.Pos <= want.Pos && want.Pos < span.End {
			return span
		}
	}
	return want
}

func (c *cache) idleListOf(it *item) *list.List {
	if it.chunk == wholeItem {
		return &c.idleWhole
	}
	return &c.idle
}

// victim returns the item to drop next, or nil if all are in use.
func (c *cache) victim() *item {
	oldest := c.idle.Front()
	if c.idleWhole.Len() > 0 && (oldest == nil || c.whole > c.limit/2) {
		oldest = c.idleWhole.Front()
	}
	if oldest == nil {
		return nil
	}
	return oldest.Value.(*item)
}

// hold finds or adds an item. If there is no room, it returns a channel to wait for instead.
func (c *cache) hold(k key, size int64) (it *item, fresh bool, released <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if oldest := c.victim(); oldest != nil && evictChunk.Fires() {
		c.drop(oldest)
	}
	if it = c.items[k]; it == nil {
		it, fresh = c.add(k, size), true
	}
	if it == nil {
		if c.released == nil {
			c.released = make(chan struct{})
		}
		return nil, false, c.released
	}
	c.use(it)
	return it, fresh, nil
}

func (c *cache) use(it *item) {
	it.users++
	if it.idle != nil {
		c.idleListOf(it).Remove(it.idle)
		it.idle = nil
	}
	c.markRead(it)
}

func (c *cache) markRead(it *item) {
	if it.unread {
		it.unread, c.unread = false, c.unread-it.size
	}
}

// add returns a new item that its loader holds, or nil if there is no room. An empty cache takes an item of any size.
func (c *cache) add(k key, size int64) *item {
	it := &item{key: k, size: size, loaded: make(chan struct{}), users: 1}
	for c.used > 0 && c.used+it.cost() > c.limit {
		oldest := c.victim()
		if oldest == nil {
			return nil
		}
		c.drop(oldest)
	}
	c.items[k] = it
	c.used += it.cost()
	switch k.chunk {
	case wholeItem:
		c.whole += it.cost()
	case spanItem:
		c.spans[k.name] = append(c.spans[k.name], k.span)
	}
	return it
}

// reserve adds the first run of missing chunks in [from, to) of a segment, for the caller to load. Chunks that are
// read ahead take at most half of the cache.
func (c *cache) reserve(name string, from, to, segmentBytes int64) (run []*item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for from < to && c.items[key{name: name, chunk: from}] != nil {
		from++
	}
	if c.unread+(to-from)*chunkBytes > c.limit/2 {
		return nil
	}
	for n := from; n < to && n*chunkBytes < segmentBytes && c.items[key{name: name, chunk: n}] == nil; n++ {
		it := c.add(key{name: name, chunk: n}, chunkSize(n, segmentBytes))
		if it == nil {
			break
		}
		it.unread, c.unread = true, c.unread+it.size
		run = append(run, it)
	}
	return run
}

func chunkSize(n, segmentBytes int64) int64 { return min(chunkBytes, segmentBytes-n*chunkBytes) }

// finish ends the loading of an item. A failure is not cached.
func (c *cache) finish(it *item, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if it.err = err; err != nil {
		c.drop(it)
	}
	close(it.loaded)
	c.releaseLocked(it)
}

func (c *cache) release(it *item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(it)
}

func (c *cache) releaseLocked(it *item) {
	if it.users--; it.users > 0 {
		return
	}
	if c.items[it.key] == it {
		it.idle = c.idleListOf(it).PushBack(it)
	} else {
		c.used -= it.cost()
		c.recycle(it)
	}
	if c.released != nil {
		close(c.released)
		c.released = nil
	}
}

// lend keeps the data of an item that the caller holds from being reused until giveBack. A loan does not keep the item
// in the cache, because a slow client must not stop other reads, and because giveBack may never be called. The data of
// a dropped item then belongs to the responses, and at last to the garbage collector.
func (c *cache) lend(it *item) (giveBack func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it.loans++
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		it.loans--
		c.recycle(it)
	})
}

// recycle returns the buffer of an item to the pool, if neither the cache, a user nor a response has the item.
func (c *cache) recycle(it *item) {
	referred := c.items[it.key] == it || it.users > 0 || it.loans > 0
	if referred || !it.pooled() || it.data == nil {
		return
	}
	chunkBuffers.Put((*[chunkBytes]byte)(it.data[:chunkBytes]))
	it.data = nil
}

// drop removes an item. Its memory is free when its last user has released it.
func (c *cache) drop(it *item) {
	if c.items[it.key] == it {
		c.use(it)
		c.unlist(it)
		c.releaseLocked(it)
	}
}

func (c *cache) unlist(it *item) {
	delete(c.items, it.key)
	switch it.chunk {
	case wholeItem:
		c.whole -= it.cost()
	case spanItem:
		c.spans[it.name] = slices.DeleteFunc(c.spans[it.name], func(s partition.RemoteSpan) bool { return s == it.span })
		if len(c.spans[it.name]) == 0 {
			delete(c.spans, it.name)
		}
	}
}

// forget removes all items of an object.
func (c *cache) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, it := range c.items {
		if it.name == name {
			c.drop(it)
		}
	}
}

package kafka

import (
	"cmp"
	"container/list"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/server/parked"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Fetch sessions (KIP-227): a client names all of its partitions once, and then only those that have changed; the
// responses leave out the partitions of which there is nothing new. The rules are those of Kafka's FetchSession.
//
// A request has a session ID and an epoch. Epoch 0 asks for a new session, -1 for none; both name all partitions and
// end the session that the ID names. Any other epoch continues a session, and must be the one that follows the epoch of
// the request before. In a response, session ID 0 says that there is no session.

const (
	epochNone = -1
	epochNew  = 0
)

const (
	// sessionEvictable is the age from which on a session may make room for one that is no smaller, although it is in
	// use. A session that was not used for that long makes room for any.
	sessionEvictable = 2 * time.Minute
	// sessionPartitionBytes is the memory that a partition of a session takes, besides the name of its topic.
	sessionPartitionBytes = 384
	// sessionBytesMin is the least that a session is charged, because its map begins with room for eight partitions.
	sessionBytesMin = 1024
)

// sessionKey names a partition in a session: by the topic's name or by its ID, never by both.
type sessionKey struct {
	topic     string
	id        [16]byte
	partition int32
}

// sessionPartition is what a session remembers of a partition: what the client asks for, and what it was told.
type sessionPartition struct {
	fetchTarget
	offsets  record.Offsets // noOffsets: to be told again
	lastNews time.Time
	turn     uint64        // fetchSession.order ascends by it
	element  *list.Element // in fetchSession.order; nil while the partition is parked
}

// fetchSession is one client's session. mu guards epoch, parts, peak, order and bytes; sessionCache.mu guards the
// fields below them. sessionCache.mu may be taken while mu is held, but not the other way round.
type fetchSession struct {
	id     int32
	byID   bool
	tenant tenancy.Key // for other tenants, the session does not exist

	mu    sync.Mutex
	epoch int32 // of the next request
	parts map[sessionKey]*sessionPartition
	peak  int // the most entries that parts has had
	// order has the partitions in the order in which they are fetched. Those that gave data go to its end, so that all
	// get their turn where a response has not room for all.
	order *list.List
	turns uint64
	bytes int64
	// parked has the idle partitions, which are not in order.
	parked parked.Set[*sessionPartition]

	// Guarded by sessionCache.mu:
	created, used time.Time
	partitions    int
	charged       int64
}

// sessionCache holds the sessions of one broker, at most slots and maxBytes of them.
type sessionCache struct {
	slots    int
	maxBytes int64
	now      func() time.Time
	warning  *pool.Warning

	mu       sync.Mutex
	sessions map[int32]*fetchSession
	bytes    int64
}

func newSessionCache(slots int, maxBytes int64) *sessionCache {
	return &sessionCache{slots: slots, maxBytes: maxBytes, now: time.Now, sessions: map[int32]*fetchSession{}}
}

// sessionFetch is one fetch in, or without, a session.
type sessionFetch struct {
	cache   *sessionCache
	tenant  tenancy.Key
	targets []fetchTarget
	// code refuses the whole request.
	code int16
	// create: the client asks for a new session. session is the one that the client continues. If neither is set, the
	// fetch is outside of any session.
	create, byID bool
	session      *fetchSession
	epoch        int32 // that the session has after this request

	parked    int // the session's partitions that are no targets
	isolation record.Isolation

	elements []*sessionPartition  // for each target; valid while the session has that epoch
	asked    []api.FetchPartition // the targets that the broker is asked for
	places   []int                // which target each of those is
	results  []api.FetchResult    // for each of those
	got      []fetchedPartition   // for each target; the response keeps it
}

// sessionFetches keeps the lists of finished fetches. A small request in a session would otherwise allocate some
// hundred bytes for each partition of the session.
var sessionFetches = sync.Pool{New: func() any { return new(sessionFetch) }}

// pooledTargetsMax is the most partitions of a fetch whose lists are used again.
const pooledTargetsMax = 1024

// recycle may be called once, when neither the fetch nor its response is used any more.
func (f *sessionFetch) recycle() {
	if cap(f.targets) > pooledTargetsMax {
		return
	}
	*f = sessionFetch{targets: emptied(f.targets), elements: emptied(f.elements), asked: emptied(f.asked),
		places: f.places[:0], got: emptied(f.got)}
	sessionFetches.Put(f)
}

// emptied returns a list without elements, whose memory refers to nothing.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// begin finds out what a request is to fetch. The caller calls collect, fetches the targets and then calls end.
func (c *sessionCache) begin(tenant tenancy.Key, req *kmsg.FetchRequest) *sessionFetch {
	f := sessionFetches.Get().(*sessionFetch)
	f.cache, f.tenant, f.byID = c, tenant, req.Version >= 13
	session := c.find(tenant, req.SessionID)
	if req.SessionEpoch == epochNew || req.SessionEpoch == epochNone {
		if session != nil {
			c.remove(req.SessionID)
		}
		f.addOnce(req)
		f.create = req.SessionEpoch == epochNew && req.Version >= 7
		return f
	}
	if session == nil {
		f.code = errFetchSessionIDNotFound
		return f
	}
	f.resume(session, req)
	return f
}

func (c *sessionCache) find(tenant tenancy.Key, id int32) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[id]; s != nil && s.tenant == tenant {
		return s
	}
	return nil
}

// resume continues a session.
func (f *sessionFetch) resume(s *fetchSession, req *kmsg.FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.epoch != req.SessionEpoch:
		f.code = errInvalidFetchSessionEpoch
		return
	case s.byID != f.byID:
		f.code = errFetchSessionTopicID
		return
	}
	s.change(req)
	s.epoch = nextEpoch(s.epoch) // a response that is still to be made for the request before is void
	switch {
	case len(s.parts) == 0:
		f.cache.remove(s.id) // and the response says that there is none
		return
	case !f.cache.touch(s):
		f.code = errFetchSessionIDNotFound // it has outgrown the cache
		return
	}
	f.session, f.epoch = s, s.epoch
}

// collect makes targets of a session's partitions that are not parked, and returns the channel for news of the others.
func (f *sessionFetch) collect(metadataChanged func() <-chan struct{}) (news <-chan struct{}) {
	s := f.session
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f.targets, f.elements, f.asked, f.places = emptied(f.targets), emptied(f.elements), emptied(f.asked), f.places[:0]
	if s.epoch != f.epoch { // the response is void, and the news are for the later request
		f.parked = 0
		return nil
	}
	resumed, news := s.parked.Resume(metadataChanged)
	s.putBack(resumed)
	f.parked = len(s.parts) - s.order.Len()
	f.targets, f.elements = slices.Grow(f.targets, s.order.Len()), slices.Grow(f.elements, s.order.Len())
	for e := s.order.Front(); e != nil; e = e.Next() {
		p := e.Value.(*sessionPartition)
		f.targets, f.elements = append(f.targets, p.fetchTarget), append(f.elements, p)
	}
	return news
}

// putBack gives partitions the places in the order that they had before they were parked.
func (s *fetchSession) putBack(resumed []*sessionPartition) {
	slices.SortFunc(resumed, func(a, b *sessionPartition) int { return cmp.Compare(a.turn, b.turn) })
	next := s.order.Front()
	for _, p := range resumed {
		for next != nil && next.Value.(*sessionPartition).turn < p.turn {
			next = next.Next()
		}
		if next == nil {
			p.element = s.order.PushBack(p)
		} else {
			p.element = s.order.InsertBefore(p, next)
		}
	}
}

func (s *fetchSession) nextTurn() uint64 {
	s.turns++
	return s.turns
}

func nextEpoch(e int32) int32 {
	if e == math.MaxInt32 {
		return 1
	}
	return e + 1
}

// targetsOf yields the partitions that a request names. If it names one twice, the last entry counts.
func targetsOf(req *kmsg.FetchRequest) iter.Seq[fetchTarget] {
	return func(yield func(fetchTarget) bool) {
		for i := range req.Topics {
			t := &req.Topics[i]
			for j := range t.Partitions {
				p := &t.Partitions[j]
				more := yield(fetchTarget{
					topic: t.Topic, id: t.TopicID, name: t.Topic, partition: p.Partition,
					offset: p.FetchOffset, maxBytes: p.PartitionMaxBytes, epoch: p.CurrentLeaderEpoch,
				})
				if !more {
					return
				}
			}
		}
	}
}

// addOnce makes a target of each partition that a request names.
func (f *sessionFetch) addOnce(req *kmsg.FetchRequest) {
	at := map[sessionKey]int{}
	for t := range targetsOf(req) {
		if j, ok := at[t.key()]; ok {
			f.targets[j] = t
			continue
		}
		at[t.key()] = len(f.targets)
		f.targets = append(f.targets, t)
	}
}

func (t *fetchTarget) key() sessionKey { return sessionKey{t.topic, t.id, t.partition} }

// change adds and updates the partitions that a request names, and removes those that it lists as forgotten. The caller
// holds mu.
func (s *fetchSession) change(req *kmsg.FetchRequest) {
	for t := range targetsOf(req) {
		s.set(t, noOffsets)
	}
	s.peak = max(s.peak, len(s.parts))
	for i := range req.ForgottenTopics {
		for _, p := range req.ForgottenTopics[i].Partitions {
			s.forget(sessionKey{req.ForgottenTopics[i].Topic, req.ForgottenTopics[i].TopicID, p})
		}
	}
	if len(s.parts) < s.peak/2 { // a map keeps the memory of deleted entries
		s.parts = maps.Collect(maps.All(s.parts))
		s.peak = len(s.parts)
	}
}

// set adds a partition, or changes how a known one is fetched. offsets are those that the client was told; a known
// partition keeps its own.
func (s *fetchSession) set(t fetchTarget, offsets record.Offsets) {
	if p, ok := s.parts[t.key()]; ok {
		p.offset, p.maxBytes, p.epoch = t.offset, t.maxBytes, t.epoch
		if p.element == nil {
			s.parked.Report(p)
		}
		return
	}
	p := &sessionPartition{fetchTarget: t, offsets: offsets, lastNews: time.Now(), turn: s.nextTurn()}
	p.element = s.order.PushBack(p)
	s.parts[t.key()] = p
	s.bytes += sessionCost(&t)
}

func (s *fetchSession) forget(k sessionKey) {
	p, ok := s.parts[k]
	if !ok {
		return
	}
	s.bytes -= sessionCost(&p.fetchTarget)
	delete(s.parts, k)
	if p.element == nil {
		s.parked.Remove(p)
	} else {
		s.order.Remove(p.element)
	}
}

func (s *fetchSession) cost() int64 { return max(s.bytes, sessionBytesMin) }

func sessionCost(t *fetchTarget) int64 { return sessionPartitionBytes + int64(len(t.topic)) }

// end puts into the response what the client is to be told of the fetched partitions, and returns the session ID and
// the error code for the response. got[i] is the result for targets[i]. The response takes over the memory of got.
func (f *sessionFetch) end(got []fetchedPartition, out *fetchReply) (int32, int16) {
	out.partitions = got[:0] // add overwrites only results that were looked at
	if f.session != nil {
		return f.endIncremental(got, out)
	}
	for i := range got {
		out.add(&f.targets[i], got[i])
	}
	if !f.create || len(got) == 0 {
		return 0, errNone
	}
	return f.cache.create(f, got), errNone
}

func (f *sessionFetch) endIncremental(got []fetchedPartition, out *fetchReply) (int32, int16) {
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != f.epoch { // another request has come in between
		return s.id, errInvalidFetchSessionEpoch
	}
	now := time.Now()
	for i := range got {
		p := f.elements[i]
		if !p.news(&f.targets[i], &got[i]) {
			continue
		}
		p.lastNews = now
		if len(got[i].batches) > 0 {
			s.order.MoveToBack(p.element)
			p.turn = s.nextTurn()
		}
		out.add(&f.targets[i], got[i])
	}
	f.park(now)
	return s.id, errNone
}

// park leaves the idle partitions out of the next fetches. The caller holds the session's mu.
func (f *sessionFetch) park(now time.Time) {
	s := f.session
	for i := range f.results {
		p := f.elements[f.places[i]]
		at := parked.Position{Offset: offset(p.offset), Isolation: f.isolation, LastNews: p.lastNews}
		if s.parked.Park(p, at, &f.results[i], now) {
			s.order.Remove(p.element)
			p.element = nil
		}
	}
}

// news says whether the client is to be told of the partition, and remembers that it was. An error is told every time,
// and what comes after it too.
func (p *sessionPartition) news(t *fetchTarget, got *fetchedPartition) bool {
	p.name, p.told = t.name, t.unknown != errNone
	news := len(got.batches) > 0 || got.offsets != p.offsets || got.errorCode != errNone || got.preferred != nil
	p.offsets = got.offsets
	return news
}

// create makes a session from a fetch that named all partitions, and returns its ID. It returns 0 if there is no room.
func (c *sessionCache) create(f *sessionFetch, got []fetchedPartition) int32 {
	s := &fetchSession{byID: f.byID, epoch: epochNew + 1, parts: make(map[sessionKey]*sessionPartition, len(got)),
		order: list.New(), tenant: f.tenant}
	for i := range got {
		t := f.targets[i]
		t.told = t.unknown != errNone
		s.set(t, got[i].offsets)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.created = c.now()
	s.used, s.partitions, s.charged = s.created, len(s.parts), s.cost()
	if !c.makeRoom(s) {
		c.warning.Log("tenant", s.tenant.Name())
		return 0
	}
	for s.id == 0 || c.sessions[s.id] != nil {
		s.id = rand.Int32()
	}
	c.sessions[s.id] = s
	c.bytes += s.charged
	return s.id
}

// makeRoom ends other sessions until there is room for s. It returns false if too few of them may be ended.
func (c *sessionCache) makeRoom(s *fetchSession) bool {
	if s.charged > c.maxBytes {
		return false
	}
	for len(c.sessions) >= c.slots || c.bytes+s.charged > c.maxBytes {
		victim := c.victim(s)
		if victim == nil {
			return false
		}
		c.removeLocked(victim)
	}
	return true
}

// victim is the session that makes room for s: the one that was not used for the longest time, if that is long enough;
// else the smallest of those that are old enough, if s is not smaller.
func (c *sessionCache) victim(s *fetchSession) *fetchSession {
	var oldest, smallest *fetchSession
	for _, other := range c.sessions {
		if oldest == nil || other.used.Before(oldest.used) {
			oldest = other
		}
		if s.created.Sub(other.created) > sessionEvictable && (smallest == nil || other.partitions < smallest.partitions) {
			smallest = other
		}
	}
	switch {
	case oldest != nil && s.created.Sub(oldest.used) > sessionEvictable:
		return oldest
	case smallest != nil && smallest.partitions <= s.partitions:
		return smallest
	}
	return nil
}

// touch notes that the session, whose mu the caller holds, is in use and how large it is now. It returns false if the
// session has been ended, also by touch itself because the cache has no room for its size.
func (c *sessionCache) touch(s *fetchSession) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sessions[s.id] != s {
		return false
	}
	c.bytes += s.cost() - s.charged
	s.used, s.partitions, s.charged = c.now(), len(s.parts), s.cost()
	if c.bytes > c.maxBytes {
		c.removeLocked(s)
		return false
	}
	return true
}

func (c *sessionCache) remove(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[id]; s != nil {
		c.removeLocked(s)
	}
}

func (c *sessionCache) removeLocked(s *fetchSession) {
	delete(c.sessions, s.id)
	c.bytes -= s.charged
	s.parked.Close()
}

// size returns how many sessions there are, and the bytes that they take.
func (c *sessionCache) size() (sessions int, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions), c.bytes
}

// watch makes the cache log when it has no room for a session, and returns its gauge.
func (c *sessionCache) watch(name string, logger hclog.Logger) func() pool.Usage {
	c.warning = pool.NewWarning(logger, name)
	return func() pool.Usage {
		_, bytes := c.size()
		return pool.Usage{Name: name, Used: bytes, Limit: c.maxBytes}
	}
}

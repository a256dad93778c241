package records

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// readsAtOnce bounds how many partitions of one fetch are read side by side.
const readsAtOnce = 8

func (l *Log) diskLimitsReads() bool { return l.cfg.DiskLimitsReads != nil && l.cfg.DiskLimitsReads() }

// Fetch implements api.Log.
func (l *Log) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	if req.Forward {
		return l.gather(ctx, req, 0)
	}
	return l.fetchHere(ctx, req)
}

// fetch is one call of fetchHere. It belongs to the caller's goroutine.
type fetch struct {
	log     *Log
	req     api.FetchRequest
	results []api.FetchResult
	parts   []fetchPart // in the order of results

	// These are nil until the fetch waits (see prepareWait).
	news    chan struct{}
	watches *partition.WatchSet
	timer   *time.Timer
}

// fetchPart is what a fetch remembers of a partition besides its result.
type fetchPart struct {
	replica    *partition.Replica // nil: the next pass looks the partition up and reads it
	watched    bool               // since the last look
	committing bool               // see linger
}

// run makes one pass over all partitions. If that gives too little and nothing has failed, it waits, and passes again
// over the partitions that have changed.
func (f *fetch) run(ctx context.Context) {
	defer f.stopWaiting()
	enough := f.pass(ctx)
	if !enough && f.req.MaxWait < slowRead && f.log.awaitsRemote(f.req, f.results) {
		f.req.MaxWait = slowRead // as long as it would wait for a disk
	}
	if !enough && f.req.MaxWait > 0 {
		enough = f.await(ctx)
	}
	if enough && ctx.Err() == nil {
		f.linger(ctx)
	}
}

// fetchHere reads this broker's replicas.
func (l *Log) fetchHere(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	if req.Rack != "" {
		l.prepareRack(ctx, req)
	}
	results := make([]api.FetchResult, len(req.Partitions))
	f := fetch{log: l, req: req, results: results, parts: make([]fetchPart, len(results))}
	f.run(ctx)
	f.nameSuccessors(ctx)
	for i, p := range req.Partitions {
		if results[i].Err != nil && rackAware(req, p) {
			l.returnToLeader(&results[i])
		}
	}
	if !req.Local {
		l.confirmEnds(ctx, req, results)
	}
	if err := ctx.Err(); err != nil {
		releaseAll(results)
		return nil, l.route.Error(err, nil)
	}
	l.cfg.Fetched(results)
	for i := range results {
		if r := &results[i]; r.Bytes > 0 && l.cfg.FetchedInRack != nil {
			l.cfg.FetchedInRack(l.cfg.Rack, req.Rack, r.Follower, r.Bytes)
		}
	}
	return results, nil
}

// confirmEnds makes sure that offsets which were found to be behind the end really are. A leader that was cut off may
// not know yet that another one has acknowledged more, and consumers give up an offset that is out of range. Where no
// quorum confirms the leader, that becomes the partition's error.
func (l *Log) confirmEnds(ctx context.Context, req api.FetchRequest, results []api.FetchResult) {
	var until time.Time // one wait for all partitions
	for i, p := range req.Partitions {
		out := &results[i]
		if out.Err == nil || api.CodeOf(out.Err) != api.CodeOffsetOutOfRange || p.Offset <= out.HighWatermark {
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(l.route.LeaderWait)
		}
		r, err := l.route.RecordsNow(p.TopicPartition)
		if err == nil {
			waiting, cancel := context.WithDeadline(ctx, until)
			err = r.ConfirmLeader(waiting, uint64(out.LeaderEpoch))
			cancel()
		}
		if err != nil {
			out.Err = l.route.Error(err, new(p.TopicPartition))
		}
	}
}

func releaseAll(results []api.FetchResult) {
	for i := range results {
		release(&results[i])
	}
}

// release drops what was read of a partition.
func release(r *api.FetchResult) {
	if r.Release != nil {
		r.Release()
	}
	r.Read = record.Read{}
}

// room is what a fetch may still return.
type room struct {
	left, taken int
	// full is set when a batch did not fit beside those that were taken. It comes first in a later fetch.
	full bool
}

// fits tells whether n more bytes may be returned. A fetch returns the first batch that it finds whatever its size.
func (r *room) fits(n int) bool { return r.taken == 0 || n <= r.left }

func (r *room) take(n int) { r.left, r.taken = r.left-n, r.taken+n }

// bytesMax is the most that the fetch may return.
func (f *fetch) bytesMax() int {
	if f.req.MaxBytes <= 0 {
		return f.log.cfg.FetchBytes
	}
	return min(f.req.MaxBytes, f.log.cfg.FetchBytes)
}

// local reports whether a partition's replica may be a follower.
func (f *fetch) local(i int) bool { return f.req.Local || f.results[i].Follower }

// unread reports whether a partition has given nothing, although the fetch is not at its end.
func (f *fetch) unread(i int) bool {
	offset, r := f.req.Partitions[i].Offset, &f.results[i]
	return r.Bytes == 0 && (offset < r.End(f.req.Isolation) || offset > r.HighWatermark)
}

// dropOutdated discards the results that may have changed since the last pass, and returns the room beside the others.
// A follower's result is always discarded, because its read lease may have expired.
func (f *fetch) dropOutdated() room {
	room := room{left: f.bytesMax()}
	if f.watches == nil { // the first pass
		return room
	}
	for i := range f.results {
		if fired := f.watches.TakeFired(i); fired || f.unread(i) || f.results[i].Follower {
			f.forget(i)
		}
		room.take(f.results[i].Bytes)
	}
	return room
}

// forget discards a partition's result, so that the next look finds the partition again.
func (f *fetch) forget(i int) {
	release(&f.results[i])
	f.results[i], f.parts[i] = api.FetchResult{}, fetchPart{}
}

// pass reads what is there. enough means that the caller should have it now: MinBytes are reached, a batch does not fit
// beside the others, or a partition failed or is redirected.
//
// Records that are not in memory are read side by side, but only as many as fit into MaxBytes together. Reads that take
// long are left to a later fetch (see lateReads). news is woken when they have ended.
func (f *fetch) pass(ctx context.Context) (enough bool) {
	l, req, results, news := f.log, &f.req, f.results, f.news
	room, reading := f.dropOutdated(), l.reading
	reads, enough := f.look(&room) // waiting for more could discard the results of late reads
	if len(req.Partitions) > 1 {
		reads = l.late.detachRemote(ctx, reads, f.bytesMax(), news)
	} else if len(reads) == 1 && reads[0].remote() {
		reading = l.readingRemote
	}
	reads = f.readTogether(ctx, reading, reads, &room)
	reads = oneByOne(reads, func(p *partitionRead) bool { return f.readAlone(ctx, reading, p, &room) })
	if ctx.Err() != nil {
		return true
	}
	for _, p := range reads {
		if room.left > 0 {
			f.readCached(p.part, p.req, &room)
		}
	}
	enough = enough || len(reads) > 0 && room.taken > 0 // no news would come of the reads that were not made
	for i := range results {
		// A read ends early at the end of a segment, and where compaction has left no records: the caller goes on at
		// once.
		early := results[i].Bytes > 0 && results[i].Next < results[i].End(req.Isolation)
		enough = enough || results[i].Err != nil || results[i].PreferredReplica != nil || early
	}
	return enough || room.full || room.taken >= max(req.MinBytes, 1)
}

// readTogether makes reads side by side until the disk limits them, and returns the rest.
func (f *fetch) readTogether(
	ctx context.Context, reading *semaphore.Weighted, reads []*partitionRead, room *room,
) []*partitionRead {
	goesOn := func() bool { return len(reads) > 0 && room.left > 0 && !f.log.diskLimitsReads() }
	if goesOn() {
		f.log.withMemory(ctx, reading, room.left, func() {
			for goesOn() {
				n := together(reads, room.left)
				f.read(ctx, reads[:n], room)
				reads = reads[n:]
			}
		})
	}
	return reads
}

// oneByOne starts reads for slowRead, or until read declines one, and returns the rest. The order is random, because a
// client may name its partitions in the same order in every fetch.
func oneByOne(reads []*partitionRead, read func(*partitionRead) bool) []*partitionRead {
	if len(reads) == 0 {
		return nil
	}
	rand.Shuffle(len(reads), func(i, j int) { reads[i], reads[j] = reads[j], reads[i] })
	for began := time.Now(); len(reads) > 0 && time.Since(began) < slowRead; reads = reads[1:] {
		if made := read(reads[0]); !made {
			break
		}
	}
	return reads
}

// readAlone reserves memory for only one read, so that other fetches go on while it waits for the disk.
func (f *fetch) readAlone(ctx context.Context, reading *semaphore.Weighted, p *partitionRead, room *room) (made bool) {
	if room.left <= 0 || ctx.Err() != nil {
		return false
	}
	reads := []*partitionRead{p}
	together(reads, room.left)
	f.log.withMemory(ctx, reading, p.req.MaxBytes, func() { f.read(ctx, reads, room) })
	return true
}

// withMemory runs read with bytes reserved, unless ctx ends first.
func (l *Log) withMemory(ctx context.Context, reading *semaphore.Weighted, bytes int, read func()) {
	if n := min(int64(bytes), l.cfg.ReadBytes); n > 0 {
		if err := reading.Acquire(ctx, n); err != nil {
			return
		}
		defer reading.Release(n)
	}
	read()
}

// read runs reads, and takes the results that fit.
func (f *fetch) read(ctx context.Context, reads []*partitionRead, room *room) {
	for _, p := range f.log.readAll(ctx, reads, len(f.parts) > 1, f.news) {
		if p.out.Err = f.log.route.Error(p.err, &p.out.TopicPartition); p.err != nil {
			continue
		}
		if !room.fits(p.res.Bytes) {
			room.full = true
			p.drop()
			continue
		}
		p.out.Read, p.out.Offsets, p.out.LeaderEpoch = p.res.Read, p.res.Offsets, p.res.LeaderEpoch
		room.take(p.res.Bytes)
	}
}

// readAll runs reads side by side and returns those that have ended. It waits for a read that is the only one of its
// fetch; of others, only those that are fast enough.
func (l *Log) readAll(ctx context.Context, reads []*partitionRead, others bool, news chan<- struct{}) []*partitionRead {
	if !others {
		reads[0].run(ctx)
		return reads
	}
	ctx, cancel := context.WithTimeout(ctx, slowRead)
	defer cancel()
	return l.late.runAll(ctx, reads, news)
}

// look finds the partitions that have no result, and notes where they stand. It takes the records that are in memory
// and what late reads have found, and returns the reads that have yet to be made.
func (f *fetch) look(room *room) (reads []*partitionRead, tookLate bool) {
	l := f.log
	for i := range f.parts {
		if f.parts[i].replica != nil {
			continue
		}
		if readable := f.locate(i); !readable || !f.unread(i) || room.left <= 0 {
			continue
		}
		p, r, out := &f.req.Partitions[i], f.parts[i].replica, &f.results[i]
		req := partition.ReadRequest{Offset: p.Offset, MaxBytes: p.MaxBytes, Isolation: f.req.Isolation}
		excerpt := f.wantsExcerpt()
		// Partitions get room in the order of the request, so none may overtake a read that has yet to be made.
		if len(reads) == 0 && !excerpt {
			if done := f.readCached(i, req, room); done {
				continue
			}
		}
		if p.Offset >= out.LogStart {
			found, late := l.late.take(r, p.Offset, req.Isolation, room, f.news)
			if found != nil && found.err == nil {
				out.Read = found.res.Read
				tookLate = tookLate || out.Bytes > 0
			} else if found != nil {
				out.Err = l.route.Error(found.err, new(p.TopicPartition))
			}
			if found != nil || late && len(f.parts) > 1 {
				continue
			}
		}
		reads = append(reads, &partitionRead{replica: r, local: f.local(i), out: out, ended: make(chan struct{}),
			panics: l.route.Panics, ahead: &l.late.ahead, diskLimits: l.cfg.DiskLimitsReads, req: req, part: i})
		if excerpt {
			reads[0].excerpts, reads[0].records = &l.excerpts, p.MaxRecords
		}
	}
	return reads, tookLate
}

// locate finds a partition's replica and offsets. It returns false if the result is an error or a redirect.
func (f *fetch) locate(i int) (readable bool) {
	l, p, out := f.log, f.req.Partitions[i], &f.results[i]
	out.TopicPartition, out.Next = p.TopicPartition, p.Offset
	r, follower, err := l.replica(f.req, p)
	out.Follower = follower
	if err == nil {
		err = l.route.CheckIdentity(p.TopicPartition, p.ID)
	}
	var term uint64
	if err == nil {
		term, err = readableTerm(r, f.local(i))
	}
	if err != nil {
		out.Err = l.route.Error(err, new(p.TopicPartition))
		return false
	}
	f.parts[i].replica = r
	out.Offsets, out.LeaderEpoch = r.Offsets(), int32(term)
	out.PreferredReplica, _ = l.preferred(f.req, p, r)
	if out.PreferredReplica != nil {
		return false
	}
	if f.req.Wake != nil && !f.local(i) {
		out.Source = r
	}
	if p.Offset >= out.LogStart {
		r.NoteFetch(p.Offset)
	}
	return true
}

// readCached reads a partition on the fetch's own goroutine. It returns false if the records are not in memory.
func (f *fetch) readCached(i int, req partition.ReadRequest, room *room) (done bool) {
	if req.MaxBytes <= 0 || req.MaxBytes > room.left {
		req.MaxBytes = room.left
	}
	router, out := f.log.route, &f.results[i]
	var res record.Read
	err := router.Panics.Run(panics.Background, "read", func() {
		res, done = f.parts[i].replica.ReadCached(req, out.Offsets)
	})
	if err != nil {
		out.Err = router.Error(err, new(out.TopicPartition))
		return true
	}
	if done && room.fits(res.Bytes) {
		out.Read = res
		room.take(res.Bytes)
	} else if done {
		room.full = true
	}
	return done
}

// replica returns the replica that a fetch reads. leased is set for a follower that serves under a read lease.
func (l *Log) replica(req api.FetchRequest, p api.FetchPartition) (r *partition.Replica, leased bool, err error) {
	if req.Local {
		r, err = l.route.LocalRecords(p.TopicPartition)
		return r, false, err
	}
	if rackAware(req, p) && req.Rack == l.cfg.Rack {
		if r, err := l.route.LocalRecords(p.TopicPartition); err == nil && r.UseReadLease() {
			return r, true, nil
		}
	}
	r, err = l.route.RecordsNow(p.TopicPartition)
	return r, false, err
}

// readableTerm returns the replica's term, or the reason why a fetch cannot read the replica.
func readableTerm(r *partition.Replica, local bool) (uint64, error) {
	term, err := r.Serving()
	if local && errors.Is(err, partition.ErrNotLeader) {
		_, term = r.Leader()
		return term, nil
	}
	return term, err
}

// together sets the limits of the next reads and says how many of them fit into a number of bytes, at least one.
func together(reads []*partitionRead, left int) (n int) {
	for _, p := range reads[:min(len(reads), readsAtOnce)] {
		if p.req.MaxBytes <= 0 || p.req.MaxBytes > left {
			if n > 0 {
				return n
			}
			p.req.MaxBytes, p.clipped = left, true
		}
		left -= p.req.MaxBytes
		n++
	}
	return n
}

// browseBytes bounds what a broker reads for another one at a time.
const browseBytes = 1 << 20

// FetchAnywhere implements api.Anywhere.
func (l *Log) FetchAnywhere(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	ctx, cancel := context.WithTimeout(ctx, l.route.CallTimeout)
	defer cancel()
	return route.AskLeader(ctx, l.route, req.TopicPartition,
		func(ctx context.Context, leader raft.ServerAddress) (api.FetchResult, error) {
			return methodFetch.Call(ctx, l.route.Peers, leader, req)
		})
}

// onFetch serves FetchAnywhere of other brokers, and of this one.
func (l *Log) onFetch(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	most := min(max(req.MaxBytes, 1), browseBytes)
	results, err := l.Fetch(ctx, api.FetchRequest{
		Partitions: []api.FetchPartition{{TopicPartition: req.TopicPartition, Offset: req.Offset, MaxBytes: most}},
		MaxBytes:   most, Isolation: req.Isolation,
	})
	if err != nil {
		return api.FetchResult{}, err
	}
	return results[0], results[0].Err
}

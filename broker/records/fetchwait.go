package records

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The batches of one produce request commit at nearly the same time, but each on its partition's goroutine. A fetch
// that returned at the first commit would leave the others to further requests. So a small response lingers until the
// batches that are already in the logs of its other partitions have committed too.
const (
	// lingerMax bounds the delay that this adds to a response.
	lingerMax = 2 * time.Millisecond
	// lingerBytes is the size from which a response does not linger.
	lingerBytes = 64 << 10
)

// await reads until there is enough, or the time is up. It reports whether there is enough.
func (f *fetch) await(ctx context.Context) (enough bool) {
	f.prepareWait(f.req.MaxWait)
	if f.awaitsReads() { // another pass tells them whom to wake
		enough = f.pass(ctx)
	}
	for !enough {
		for i := range f.parts {
			if !f.parts[i].watched {
				f.watch(i)
			}
		}
		if woken := f.sleep(ctx, leaseCheck(f.results)); !woken {
			return false
		}
		enough = f.pass(ctx)
	}
	return true
}

// awaitsReads reports whether a partition has records that no pass has got yet.
func (f *fetch) awaitsReads() bool {
	for i := range f.parts {
		if f.unread(i) {
			return true
		}
	}
	return false
}

// linger adds the batches that are about to commit to a small response. The fetch is woken once for all of them.
func (f *fetch) linger(ctx context.Context) {
	if !f.mayLinger() {
		return
	}
	count := 0
	for i := range f.parts {
		f.parts[i].committing = f.committing(i)
		if f.parts[i].committing {
			count++
		}
	}
	if count == 0 {
		return
	}
	f.prepareWait(min(lingerMax, f.req.MaxWait))
	f.watches.WakeAfter(count)
	select {
	case <-f.news: // of commits that were read already, or that the new watches find
	default:
	}
	for i := range f.parts {
		if f.parts[i].committing {
			f.watch(i)
		}
	}
	f.sleep(ctx, nil)
	f.takeCommitted()
}

// takeCommitted ends the lingering. It keeps all records that the fetch has, and adds only those that are in memory,
// because a read from disk could take far longer than lingerMax.
func (f *fetch) takeCommitted() {
	room := room{left: f.bytesMax()}
	for i := range f.results {
		if fired := f.watches.TakeFired(i); fired && f.results[i].Bytes == 0 {
			f.forget(i)
		}
		room.take(f.results[i].Bytes)
	}
	f.look(&room) // a later fetch makes the reads that this returns
}

// mayLinger is true for a small response that has all committed records of several partitions, and no error.
func (f *fetch) mayLinger() bool {
	if f.req.MaxWait <= 0 || len(f.parts) < 2 {
		return false
	}
	bytes := 0
	for i := range f.results {
		r := &f.results[i]
		if r.Err != nil || r.PreferredReplica != nil || r.Next < r.End(f.req.Isolation) || f.local(i) {
			return false
		}
		bytes += r.Bytes
	}
	return bytes < min(lingerBytes, f.bytesMax())
}

// committing reports whether a partition has given nothing, but its log has a batch that the reader will soon see.
func (f *fetch) committing(i int) bool {
	r := &f.results[i]
	behindTransaction := f.req.Isolation == record.ReadCommitted && r.Stable < r.HighWatermark
	return r.Bytes == 0 && !behindTransaction && f.parts[i].replica.LogEnd() > r.HighWatermark
}

// prepareWait sets the time at which sleep gives up. The first call makes what only a fetch that waits needs.
func (f *fetch) prepareWait(d time.Duration) {
	if f.watches != nil {
		f.timer.Reset(d)
		return
	}
	f.news, f.timer = make(chan struct{}, 1), time.NewTimer(d)
	f.watches = partition.NewWatchSet(len(f.parts), f.news)
}

// stopWaiting undoes prepareWait, if that was called.
func (f *fetch) stopWaiting() {
	if f.watches != nil {
		f.timer.Stop()
		f.watches.Close()
	}
}

// watch asks a partition for news of anything after what the last pass has seen, also if that has committed since.
func (f *fetch) watch(i int) {
	from := max(f.req.Partitions[i].Offset, f.results[i].End(f.req.Isolation))
	f.watches.Watch(i, f.parts[i].replica, from, f.req.Isolation, f.local(i))
	f.parts[i].watched = true
}

// sleep waits for news or for check. It returns false if the fetch must end instead.
func (f *fetch) sleep(ctx context.Context, check <-chan time.Time) (woken bool) {
	if waited := f.req.Waited; waited != nil {
		defer func(began time.Time) { *waited += time.Since(began) }(time.Now())
	}
	select {
	case <-f.news:
		return true
	case <-check:
		return true
	case <-f.timer.C:
	case <-f.req.Interrupt:
	case <-f.req.Wake:
	case <-ctx.Done():
	case <-f.log.route.Context.Done():
	}
	return false
}

// leaseCheck fires when a fetch that waits on a follower should check that the read lease is still valid.
func leaseCheck(results []api.FetchResult) <-chan time.Time {
	if slices.ContainsFunc(results, func(r api.FetchResult) bool { return r.Follower }) {
		return time.After(leaseEvery)
	}
	return nil
}

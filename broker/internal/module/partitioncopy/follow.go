package partitioncopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// patchesMax bounds the patches of one item in a round.
const patchesMax = 2000

// sums are those of the digests of a partition in both clusters, when nothing was left to copy.
type sums struct{ source, target uint64 }

// follower is one round. It goes on after a partition or an item has failed.
type follower struct {
	*Copier
	round  module.Round
	topics map[string]*metadata.Topic
	// known is from the last round, and synced is for the next.
	known, synced map[api.PartitionID]sums
	failed        error
}

// Follow implements module.Copier.
func (c *Copier) Follow(ctx context.Context, r module.Round) error {
	if c.kind.FinalOnly && !r.Final() {
		return nil
	}
	f := &follower{Copier: c, round: r, topics: map[string]*metadata.Topic{}, synced: map[api.PartitionID]sums{}}
	if !r.Final() {
		f.known, _ = r.Recall().(map[api.PartitionID]sums)
	}
	var partitions []entry
	for _, t := range r.Topics() {
		f.topics[t.Name] = t
		for _, p := range t.Partitions {
			if end, ok := r.End(p.TP()); ok {
				partitions = append(partitions, entry{tp: p.TP(), id: api.PartitionID(p.Group), Want: Want{End: end}})
			}
		}
	}
	for chunk := range slices.Chunk(partitions, entriesMax) {
		if err := f.copyPartitions(ctx, chunk); err != nil {
			return err
		}
	}
	r.Remember(f.synced)
	return f.failed
}

func (f *follower) copyPartitions(ctx context.Context, partitions []entry) error {
	source, err := f.listAll(ctx, stepSourceDigests, partitions, func(p entry) uint64 { return f.known[p.id].source })
	if err != nil {
		return err
	}
	target, err := f.listAll(ctx, stepTargetDigests, partitions, func(p entry) uint64 { return f.known[p.id].target })
	if err != nil {
		return err
	}
	if err := f.complete(ctx, stepSourceDigests, partitions, source, target); err != nil {
		return err
	}
	if err := f.complete(ctx, stepTargetDigests, partitions, target, source); err != nil {
		return err
	}
	var changed, removed []entry
	for _, p := range partitions {
		theirs, ours := source[p.id], target[p.id]
		if theirs.unchanged && ours.unchanged {
			f.synced[p.id] = f.known[p.id]
			continue
		}
		if theirs.items == nil || ours.items == nil {
			continue
		}
		differ, gone := f.compare(p, theirs.items, ours.items)
		lost := f.loseUncovered(p, theirs.items)
		if len(differ)+len(gone)+lost == 0 {
			f.synced[p.id] = sums{theirs.items.sum(), ours.items.sum()}
		}
		changed, removed = append(changed, differ...), append(removed, gone...)
	}
	if err := f.copyItems(ctx, changed); err != nil {
		return err
	}
	return f.each(ctx, stepImport, removed, func([]entry, []result) error { return nil })
}

// listing is a partition's answer to a request for digests. It is zero after a failure.
type listing struct {
	unchanged bool
	items     digests // nil if they are unchanged, unless there are none
}

type listings map[api.PartitionID]listing

// complete gets the digests of one cluster for the partitions in which only the other cluster has changed.
func (f *follower) complete(ctx context.Context, s step, partitions []entry, one, other listings) error {
	needed := slices.DeleteFunc(slices.Clone(partitions), func(p entry) bool {
		known := one[p.id].items != nil
		changed := other[p.id].items != nil && !other[p.id].unchanged
		return known || !one[p.id].unchanged || !changed
	})
	again, err := f.listAll(ctx, s, needed, func(entry) uint64 { return 0 })
	for _, p := range needed {
		one[p.id] = again[p.id]
	}
	return err
}

func (f *follower) listAll(ctx context.Context, s step, list []entry, known func(entry) uint64) (listings, error) {
	list = slices.Clone(list)
	for i, p := range list {
		list[i].Digest = known(p)
	}
	out := make(listings, len(list))
	return out, f.each(ctx, s, list, func(entries []entry, results []result) error {
		for i, res := range results {
			var l listing
			switch {
			case res.status != statusUnchanged:
				var err error
				if l.items, err = decodeDigests(res.data); err != nil {
					return err
				}
			case entries[i].Digest == 0:
				l = listing{unchanged: true, items: digests{}}
			default:
				l.unchanged = true
			}
			out[entries[i].id] = l
		}
		return nil
	})
}

// compare returns the items to copy and to remove. A final round asks for all items, so that the source seals them.
func (f *follower) compare(p entry, source, target digests) (differ, gone []entry) {
	covered := func(k Key) bool { return !k.Subscription || f.round.CopiesGroup(k.Name) }
	for _, k := range source.keys() {
		if covered(k) && (source[k] != target[k] || f.round.Final()) {
			p.Key, p.Digest = k, target[k]
			differ = append(differ, p)
		}
	}
	for _, k := range target.keys() {
		if _, exists := source[k]; covered(k) && !exists && target[k] != 0 {
			p.Key, p.Digest = k, 0
			gone = append(gone, p)
		}
	}
	return differ, gone
}

// loseUncovered reports and counts the source's subscriptions that the link leaves out, if the kind asks for that.
func (f *follower) loseUncovered(p entry, source digests) (lost int) {
	if !f.kind.LoseUncovered {
		return 0
	}
	for _, k := range source.keys() {
		if k.Subscription && !f.round.CopiesGroup(k.Name) {
			p.Key = k
			f.round.Lose("%s, because the mirror's groups do not include it", f.describe(p))
			lost++
		}
	}
	return lost
}

// refuse reports an item that cannot be copied. Its consumers could skip messages, so that also prevents a plain
// promotion, which has no option to allow a loss.
func (f *follower) refuse(e entry, reason []byte) {
	item := fmt.Sprintf("%s, because %.300s", f.describe(e), reason)
	f.round.Lose("%s", item)
	if f.round.Final() && f.round.Link().State != mirror.Draining {
		f.failed = api.Errorf(api.CodeInvalidRequest, "not copied: %s; correct that, or force the promotion", item)
	}
}

func (f *follower) copyItems(ctx context.Context, items []entry) error {
	for patches := 0; len(items) > 0; patches++ {
		if patches == patchesMax {
			return errors.New("an item changes faster than it is copied")
		}
		var unfinished []entry
		err := f.each(ctx, stepBase, items, func(wants []entry, bases []result) error {
			for i := range wants {
				wants[i].Base = bases[i].data
			}
			return f.each(ctx, stepExport, wants, func(wants []entry, patches []result) error {
				more, err := f.apply(ctx, wants, patches)
				unfinished = append(unfinished, more...)
				return err
			})
		})
		if err != nil {
			return err
		}
		items = unfinished
	}
	return nil
}

// apply imports patches, and returns the items that need another.
func (f *follower) apply(ctx context.Context, wants []entry, patches []result) (unfinished []entry, _ error) {
	type item struct {
		id api.PartitionID
		Key
	}
	var imports []entry
	more := map[item]bool{}
	for i, e := range wants {
		if len(patches[i].data) > 0 {
			e.Base, more[item{e.id, e.Key}] = patches[i].data, patches[i].status == statusMore
			imports = append(imports, e)
		}
	}
	err := f.each(ctx, stepImport, imports, func(done []entry, _ []result) error {
		for _, e := range done {
			if more[item{e.id, e.Key}] {
				e.Base, e.Digest = nil, 0
				unfinished = append(unfinished, e)
			}
		}
		return nil
	})
	return unfinished, err
}

// each takes a step for all entries, in requests of a bounded size. It calls use with the successes of each request,
// and reports the failures.
func (f *follower) each(ctx context.Context, s step, entries []entry, use func([]entry, []result) error) error {
	for len(entries) > 0 {
		n := 0
		for size := 0; n < min(len(entries), entriesMax) && size < requestBytes; n++ {
			size += entries[n].size()
		}
		results, err := f.ask(ctx, request{step: s, final: f.round.Final(), entries: entries[:n]})
		if err != nil {
			return err
		}
		var deferred, done []int
		for i, res := range results {
			switch res.status {
			case statusDeferred:
				deferred = append(deferred, i)
			case statusFailed:
				f.failed = cmp.Or(f.failed, fmt.Errorf("%s: %.300s", f.describe(entries[i]), res.data))
			case statusRefused:
				f.refuse(entries[i], res.data)
			default:
				done = append(done, i)
			}
		}
		if len(deferred) == n {
			return errors.New("the reply has no result")
		}
		if err := use(pick(entries, done), pick(results, done)); err != nil {
			return err
		}
		if len(deferred) == 0 {
			entries = entries[n:]
		} else {
			entries = append(pick(entries, deferred), entries[n:]...)
		}
	}
	return nil
}

func (f *follower) describe(e entry) string {
	if e.Subscription {
		return fmt.Sprintf("the %s of subscription %.256q in %s/%d", f.kind.Noun, e.Name, e.tp.Topic, e.tp.Partition)
	}
	return fmt.Sprintf("the %s of %s/%d", f.kind.Noun, e.tp.Topic, e.tp.Partition)
}

// ask sends a request to the cluster that its step is for.
func (f *follower) ask(ctx context.Context, req request) ([]result, error) {
	if err := cmp.Or(ctx.Err(), f.round.Check()); err != nil {
		return nil, err
	}
	var topics []*metadata.Topic
	for _, e := range req.entries {
		topics = append(topics, f.topics[e.tp.Topic])
	}
	topics = slices.Compact(topics)
	if req.step != stepSourceDigests && req.step != stepExport {
		return f.askLeaders(ctx, topics, req, func(entry) bool { return true }), nil
	}
	reply, err := f.round.Fetch(ctx, topics, req.encode())
	if err != nil {
		return nil, err
	}
	return decodeResults(reply, len(req.entries))
}

package partitioncopy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	// partitionsAtOnce is how many partitions a broker serves concurrently, so that their writes share a sync.
	partitionsAtOnce = 16
	// callTimeout bounds a call to a leader.
	callTimeout = 20 * time.Second
)

var (
	errNoLeader  = errors.New("it has no leader")
	errNotMirror = errors.New("it is not a mirror")
	errDenied    = api.Errorf(api.CodePolicyViolation, "the mirror's user may not describe that group at the source")
)

// askLeaders passes the allowed entries of the topics' partitions on to their leaders. The results have about
// module.ExportPageBytes, and at least one of them is not deferred.
func (c *Copier) askLeaders(
	ctx context.Context, topics []*metadata.Topic, req request, allowed func(entry) bool,
) []result {
	byName := make(map[string]*metadata.Topic, len(topics))
	for _, t := range topics {
		byName[t.Name] = t
	}
	results, led := make([]result, len(req.entries)), map[api.BrokerID][]int{}
	entries := slices.Clone(req.entries)
	for i, e := range entries {
		leader := api.NoBroker
		if t := byName[e.tp.Topic]; t != nil && int(e.tp.Partition) < len(t.Partitions) {
			p := t.Partitions[e.tp.Partition]
			leader, entries[i].id = c.route.Leader(p), api.PartitionID(p.Group)
		}
		switch {
		case !allowed(e):
			results[i] = failure(errDenied)
		case leader == api.NoBroker:
			results[i] = failure(errNoLeader)
		default:
			led[leader] = append(led[leader], i)
		}
	}
	var wg panics.WaitGroup
	for _, leader := range slices.Sorted(maps.Keys(led)) {
		wg.Go(func() {
			part := request{step: req.step, final: req.final, entries: pick(entries, led[leader])}
			for n, res := range c.call(ctx, leader, part) {
				results[led[leader][n]] = res
			}
		})
	}
	wg.Wait()
	size := 0
	for i, res := range results {
		if size >= module.ExportPageBytes && res.status <= statusMore && len(res.data) > 0 {
			results[i] = result{}
		}
		size += len(results[i].data)
	}
	return results
}

func pick[T any](list []T, indexes []int) []T {
	out := make([]T, len(indexes))
	for n, i := range indexes {
		out[n] = list[i]
	}
	return out
}

func (c *Copier) call(ctx context.Context, leader api.BrokerID, req request) []result {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	reply, err := c.method.Call(ctx, c.route.Peers, metadata.ServerAddress(leader), req.encode())
	var results []result
	if err == nil {
		results, err = decodeResults(reply, len(req.entries))
	}
	if err != nil {
		return slices.Repeat([]result{failure(errors.New(err.Error()))}, len(req.entries))
	}
	return results
}

// onRequest serves the entries of partitions that this broker leads.
func (c *Copier) onRequest(ctx context.Context, encoded []byte) ([]byte, error) {
	req, err := decodeRequest(encoded)
	if err != nil {
		return nil, err
	}
	of := map[api.PartitionID][]int{}
	for i, e := range req.entries {
		of[e.id] = append(of[e.id], i)
	}
	results := make([]result, len(req.entries))
	var replied atomic.Int64
	var g panics.Group
	g.SetLimit(partitionsAtOnce)
	for _, id := range slices.Sorted(maps.Keys(of)) {
		g.Go(func() error {
			part := request{step: req.step, final: req.final, entries: pick(req.entries, of[id])}
			served, err := c.serve(ctx, part, &replied)
			if err != nil { // a failure of the whole partition is a matter of leadership, whatever its code
				served = slices.Repeat([]result{failure(errors.New(err.Error()))}, len(part.entries))
			}
			for n, res := range served {
				results[of[id][n]] = res
			}
			return nil
		})
	}
	err = g.Wait()
	return wire.PutList(nil, results, putResult), err
}

// serve answers the entries of one partition. replied counts the bytes of all partitions.
func (c *Copier) serve(ctx context.Context, req request, replied *atomic.Int64) ([]result, error) {
	store, log, err := c.open(ctx, req)
	if err != nil {
		return nil, err
	}
	if req.step == stepImport {
		return importAll(ctx, store, log, req.entries)
	}
	if req.step == stepExport && req.final && log.MirrorState().Mode == partition.ModeReadOnly {
		keys := make([]Key, len(req.entries))
		for i, e := range req.entries {
			keys[i] = e.Key
		}
		if err := store.Seal(ctx, keys); err != nil {
			return nil, err
		}
	}
	results := make([]result, len(req.entries))
	for i := 0; i < len(results) && replied.Load() < module.ExportPageBytes; i++ {
		res, err := read(store, req.step, req.entries[i].Want)
		if err != nil {
			res = failure(err)
		}
		results[i] = res
		replied.Add(int64(len(res.data)))
	}
	return results, nil
}

// open confirms the leadership in a final round, so that the store has every acknowledged change.
func (c *Copier) open(ctx context.Context, req request) (Store, *partition.Replica, error) {
	e := req.entries[0]
	h, err := c.route.LedHereNow(e.tp)
	if err != nil {
		return nil, nil, err
	}
	if api.PartitionID(h.Group) != e.id {
		return nil, nil, errNoLeader
	}
	log, err := c.route.RecordsOf(h)
	if err == nil && req.final {
		err = c.route.Confirm(ctx, log, h.Term())
	}
	if err != nil {
		return nil, nil, err
	}
	store, err := c.kind.Open(h, log)
	return store, log, err
}

func read(store Store, s step, w Want) (res result, err error) {
	res.status = statusDone
	switch s {
	case stepSourceDigests:
		return listDigests(store.SourceDigests, w.Digest)
	case stepTargetDigests:
		return listDigests(store.TargetDigests, w.Digest)
	case stepBase:
		res.data, err = store.Base(w.Key)
	case stepExport:
		var more bool
		res.data, more, err = store.Export(w)
		if len(res.data) == 0 {
			res.status = statusUnchanged
		} else if more {
			res.status = statusMore
		}
	default:
		err = api.Errorf(api.CodeInvalidRequest, "unknown step %d", s)
	}
	return res, err
}

func listDigests(list func() (map[Key]uint64, error), known uint64) (result, error) {
	found, err := list()
	if err != nil || digests(found).sum() == known {
		return result{status: statusUnchanged}, err
	}
	return result{statusDone, digests(found).encode()}, nil
}

func importAll(ctx context.Context, store Store, log *partition.Replica, entries []entry) ([]result, error) {
	if log.MirrorState().Mode != partition.ModeMirror {
		return nil, errNotMirror
	}
	patches, results := make([]Patch, len(entries)), make([]result, len(entries))
	for i, e := range entries {
		patches[i] = Patch{e.Key, e.Base}
	}
	for i, err := range store.Import(ctx, patches) {
		results[i].status = statusDone
		if err != nil {
			results[i] = failure(err)
		}
	}
	return results, nil
}

package partitioncopy

import (
	"context"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
)

// Queues is the state of queues, subscriptions and share groups.
var Queues = Kind{Name: "queues/1", Noun: "delivery state", Method: peercall.MirrorQueues, Open: openQueue}

// The items beside the subscriptions: the queue's own workers, and what belongs to no group.
var ownKey, sharedKey = Key{Name: "workers"}, Key{Name: "partition"}

type queueStore struct{ mirror *queue.Mirror }

func openQueue(h *replicas.Replica, _ *partition.Replica) (Store, error) {
	s, ok := h.Service().(*queue.Service)
	if !ok {
		return nil, errNoLeader
	}
	m, err := s.Mirror(uint16(h.Group))
	return queueStore{m}, err
}

func groupOf(k Key) string {
	if k.Subscription {
		return k.Name
	}
	return ""
}

func keyedDigests(groups map[string]uint64, shared []byte) map[Key]uint64 {
	out := make(map[Key]uint64, len(groups)+1)
	for name, digest := range groups {
		if name == "" {
			out[ownKey] = digest
		} else {
			out[Key{Subscription: true, Name: name}] = digest
		}
	}
	if shared != nil {
		out[sharedKey] = Digest(shared)
	}
	return out
}

func (s queueStore) SourceDigests() (map[Key]uint64, error) {
	groups, err := s.mirror.SourceDigests()
	return keyedDigests(groups, s.mirror.ExportShared(math.MaxInt64)), err
}

func (s queueStore) TargetDigests() (map[Key]uint64, error) {
	groups, err := s.mirror.TargetDigests()
	return keyedDigests(groups, s.mirror.Shared()), err
}

func (s queueStore) Base(k Key) ([]byte, error) {
	if k == sharedKey {
		return nil, nil
	}
	return s.mirror.Base(groupOf(k))
}

func (s queueStore) Seal(ctx context.Context, keys []Key) error {
	var names []string
	for _, k := range keys {
		if k != sharedKey {
			names = append(names, groupOf(k))
		}
	}
	return s.mirror.Seal(ctx, names)
}

func (s queueStore) Export(w Want) (patch []byte, more bool, err error) {
	if w.Key == sharedKey {
		return w.Whole(s.mirror.ExportShared(w.End)), false, nil
	}
	return s.mirror.Export(groupOf(w.Key), w.Digest, w.Base, w.End)
}

func (s queueStore) Import(ctx context.Context, patches []Patch) []error {
	var names []string
	var data [][]byte
	shared := slices.IndexFunc(patches, func(p Patch) bool { return p.Key == sharedKey })
	for i, p := range patches {
		if i != shared {
			names, data = append(names, groupOf(p.Key)), append(data, p.Data)
		}
	}
	if shared < 0 {
		return s.mirror.Import(ctx, names, data)
	}
	err := s.mirror.ImportShared(ctx, patches[shared].Data)
	return slices.Insert(s.mirror.Import(ctx, names, data), shared, err)
}

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// stalledIndexes keeps new replicas from loading their key index while it is on.
type stalledIndexes struct {
	vfs.FS
	on       atomic.Bool
	attempts atomic.Int32
}

func (s *stalledIndexes) ReadDir(name string) ([]vfs.Info, error) {
	if s.on.Load() && filepath.Base(name) == "keys" {
		s.attempts.Add(1)
		return nil, errors.New("stalled")
	}
	return s.FS.ReadDir(name)
}

// moves checks that leadership stays with the replica that has an index.
func (s *stalledIndexes) moves(f fixture) {
	const topic = "moves"
	f.cluster.CreateTopic(topic, 1, 1, "key.index", "true")
	keys, from, tp := f.client.Keys(topic), f.cluster.Leader(topic, 0), client.TopicPartition{Topic: topic}
	f.is(errOf(keys.Append(f.ctx, ada, client.NoOffset, event("a"))), nil)
	f.history(keys, "a")
	to := from%3 + 1
	reassign := func(replicas ...int32) {
		errs, err := f.client.Admin().Reassign(f.ctx, []client.PartitionTarget{{TopicPartition: tp, Replicas: replicas}})
		f.is(errors.Join(append(errs, err)...), nil)
	}
	leads := func(want api.BrokerID) error {
		if id := f.cluster.Leader(topic, 0); id != want {
			return fmt.Errorf("broker %d leads", id)
		}
		return nil
	}
	s.on.Store(true)
	defer s.on.Store(false)
	reassign(int32(to))
	f.cluster.Eventually("the new replica has tried for as long as a move takes", func() error {
		if n := s.attempts.Load(); n < 7 {
			return fmt.Errorf("%d attempts", n)
		}
		return nil
	})
	f.is(leads(from), nil)

	reassign(int32(to), int32(from)) // an additional voter does not wait
	f.cluster.WaitReplicated(topic, 0, to, from)
	elections, err := f.client.Admin().ElectLeaders(f.ctx, tp)
	f.is(err, nil)
	f.is(elections[0].Err, client.CodePreferredLeaderNotAvailable)

	s.on.Store(false)
	reassign(int32(to))
	f.cluster.Eventually("the move ends", func() error { return leads(to) })
	f.history(keys, "a")
}

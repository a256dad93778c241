package links

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// leaderView is the applied state of a partition at its leader.
type leaderView struct {
	Status mirror.PartitionStatus
	ID     api.PartitionID
	Role   partition.Role
	Open   int  // transactions
	Begun  bool // see partition.MirrorState
	Queues map[string]record.Offset
	Held   bool // see partition.Replica.HeldBack
}

// survey has the partitions whose leaders answered.
type survey map[api.TopicPartition]leaderView

func at(topic string, number int32) api.TopicPartition {
	return api.TopicPartition{Topic: topic, Partition: number}
}

func namesOf(topics []*metadata.Topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// Local describes the mirrored partitions that this broker leads.
func (e *Engine) Local() (out []mirror.PartitionStatus) {
	for _, s := range e.fetchers.Status() {
		out = append(out, mirror.PartitionStatus(s))
	}
	return out
}

func (e *Engine) onSurvey(_ context.Context, topics []string) (out []leaderView, _ error) {
	fetched := map[api.TopicPartition]mirror.PartitionStatus{}
	for _, s := range e.Local() {
		fetched[at(s.Topic, s.Partition)] = s
	}
	for _, name := range topics {
		t := e.state().Topic(name)
		if t == nil {
			continue
		}
		queues := e.cfg.Queues.PositionsHere(name)
		for _, p := range t.Partitions {
			r := e.ledHere(p)
			if r == nil {
				continue
			}
			state := r.MirrorState()
			s, ok := fetched[at(name, p.Partition)]
			if !ok {
				s = mirror.PartitionStatus{Topic: name, Partition: p.Partition, SourceEnd: -1}
			}
			s.End, s.Stopped = int64(state.End), state.Stopped
			out = append(out, leaderView{s, api.PartitionID(p.Group), state.Role, state.OpenTransactions, state.Begun,
				queues[p.Partition], r.HeldBack()})
		}
	}
	return out, nil
}

func (e *Engine) survey(ctx context.Context, topics []*metadata.Topic) survey {
	led := map[api.BrokerID][]string{}
	for _, t := range topics {
		for _, id := range e.route.LeadersOf(t.Name) {
			led[id] = append(led[id], t.Name)
		}
	}
	leaders, request := slices.Sorted(maps.Keys(led)), func(id api.BrokerID) []string { return led[id] }
	// The partitions of a broker that fails are missing from the result.
	views, _ := peers.Join(peers.AskEach(ctx, e.route.Peers, methodSurvey, leaders, e.route.CallTimeout, request))
	out := survey{}
	for _, v := range views {
		tp := at(v.Status.Topic, v.Status.Partition)
		if id, _ := e.route.Identify(tp); id == v.ID && v.Status.End >= out[tp].Status.End {
			out[tp] = v
		}
	}
	return out
}

// complete fails unless all partitions have answered, and have taken their topic's role.
func (s survey) complete(topics []*metadata.Topic) error {
	for _, t := range topics {
		for _, p := range t.Partitions {
			switch v, ok := s[at(t.Name, p.Partition)]; {
			case !ok:
				return fmt.Errorf("%s/%d has no leader that answers", t.Name, p.Partition)
			case t.Mirror != nil && (v.Role.Epoch != t.Mirror.Epoch || v.Role.Mode == partition.ModePromoting):
				return fmt.Errorf("%s/%d is not %s yet", t.Name, p.Partition, t.Mirror.Mode)
			}
		}
	}
	return nil
}

// running is complete, and also refuses stopped partitions.
func (s survey) running(topics []*metadata.Topic) error {
	if err := s.complete(topics); err != nil {
		return err
	}
	for tp, v := range s {
		if v.Status.Stopped != "" {
			return refused("%s/%d has stopped: %s", tp.Topic, tp.Partition, v.Status.Stopped)
		}
	}
	return nil
}

// settled is running, and also fails while a transaction is open.
func (s survey) settled(topics []*metadata.Topic) error {
	if err := s.running(topics); err != nil {
		return err
	}
	for tp, v := range s {
		if v.Open > 0 {
			return fmt.Errorf("%s/%d has an open transaction", tp.Topic, tp.Partition)
		}
	}
	return nil
}

// awaitRoles waits until the partitions of a link have taken its mode.
func (e *Engine) awaitRoles(ctx context.Context, link string) error {
	return retry(ctx, func() error {
		topics := e.state().MirrorTopics(link)
		return e.survey(ctx, topics).complete(topics)
	})
}

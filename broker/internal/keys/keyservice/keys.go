// Package keyservice serves reads and conditional appends by key through any broker. The index is in package partition.
//
//	keys.go       finding a key's partition and its leader
//	read.go       the latest record and the history
//	append.go     conditional appends and their retries
//	repeat.go     recognizing a repeated append by its ID
//	producers.go  the producer IDs that make those retries safe
//	placement.go  the rule that each key is in one partition
//	calls.go      the calls between brokers
package keyservice

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// Log is the records of the cluster.
type Log interface {
	api.Anywhere
	InitProducer(context.Context) (api.ProducerID, error)
}

// Service implements keys.Operations.
type Service struct {
	route      *route.Router
	log        Log
	validate   func(topic string) partition.Check
	producers  producers
	rejections rate.Sometimes // limits the log of misplaced keys
}

// New returns a Service. validate returns the schema validation of one batch for a topic, or nil.
func New(r *route.Router, log Log, validate func(topic string) partition.Check) *Service {
	return &Service{route: r, log: log, validate: validate, rejections: rate.Sometimes{Interval: time.Minute}}
}

// Serve answers other brokers from now on.
func (s *Service) Serve() {
	methodRead.Handle(s.route.Peers, route.Coded(s.route, s.readHere))
	methodAppend.Handle(s.route.Peers, route.Coded(s.route, s.appendHere))
}

// location is a key in a partition.
type location struct {
	tp         api.TopicPartition
	id         api.PartitionID // so that no attempt reaches a recreated topic
	key        []byte
	leaderOnly bool
}

// locate refuses a topic without an index only by current metadata.
func (s *Service) locate(ctx context.Context, ref keys.Ref) (*metadata.Topic, location, error) {
	if n := len(ref.Key); n == 0 || n > keys.KeyBytesMax {
		return nil, location{}, invalid("the key has %d bytes: it must have from 1 to %d", n, keys.KeyBytesMax)
	}
	t, err := s.route.FindTopic(ctx, ref.Topic)
	if err == nil && t.KeyPartitioner() == "" {
		if !s.route.Sync(ctx) {
			return nil, location{}, api.Errorf(api.CodeLeaderNotAvailable,
				"broker %d cannot currently determine whether topic %q has a key index", s.route.ID, ref.Topic)
		}
		t, err = s.route.FindTopic(ctx, ref.Topic)
	}
	if err != nil {
		return nil, location{}, err
	}
	p, err := partitionOf(t, ref.Key, ref.Partition)
	if err != nil {
		return nil, location{}, err
	}
	return t, location{api.TopicPartition{Topic: t.Name, Partition: p}, api.PartitionID(t.Partitions[p].Group), ref.Key,
		ref.LeaderOnly}, nil
}

func partitionOf(t *metadata.Topic, key []byte, asked *int32) (int32, error) {
	switch rule, hashed := t.KeyPartitioner(), t.PartitionForKey(key); {
	case rule == "":
		return 0, api.Errorf(api.CodeNoKeyIndex, "topic %q has no key index: set %s=true", t.Name, metadata.KeyIndex)
	case asked == nil && rule == keyhash.Manual && len(t.Partitions) > 1:
		return 0, invalid("topic %q has %s=manual: specify the key's partition", t.Name, metadata.KeyPartitioner)
	case asked == nil:
		return hashed, nil
	case *asked < 0 || int(*asked) >= len(t.Partitions):
		return 0, route.UnknownPartition(api.TopicPartition{Topic: t.Name, Partition: *asked})
	case *asked != hashed && rule != keyhash.Manual:
		return 0, invalid("%s", misplaced(t, key, *asked))
	}
	return *asked, nil
}

func invalid(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidRequest, format, args...)
}

// replica returns the leader if it is on this broker.
func (s *Service) replica(ctx context.Context, at location) (*partition.Replica, error) {
	h, err := s.route.LedHere(ctx, at.tp)
	if err != nil {
		return nil, err
	}
	if api.PartitionID(h.Group) != at.id {
		return nil, s.route.CannotTell(at.tp) // the metadata of one of the two brokers lags
	}
	if t, _ := h.Assigned(); t.KeyPartitioner() != "" { // likewise, they may differ on the partitioner
		if _, err := partitionOf(t, at.key, &at.tp.Partition); err != nil {
			return nil, err
		}
	}
	return s.route.RecordsOf(h)
}

// coded gives an error of a replica its code.
func (s *Service) coded(err error, tp api.TopicPartition) error {
	switch {
	case errors.Is(err, partition.ErrNoKeyIndex), errors.Is(err, partition.ErrKeyIndexBuilding):
		// locate has seen the setting, so the replica is about to get it.
		return &api.Error{Code: api.CodeLeaderNotAvailable, Message: err.Error(), TP: &tp, Cause: err}
	case errors.Is(err, partition.ErrKeyInTransaction):
		return &api.Error{Code: api.CodeConcurrentTransactions, Message: err.Error(), TP: &tp, Cause: err}
	}
	return s.route.Error(err, &tp)
}

// call describes a request for the key. A read has no effect, and an append has a producer ID, so both are idempotent.
func (at location) call() *route.LeaderCall {
	return &route.LeaderCall{Partition: at.tp, ID: at.id, Idempotent: true}
}

// askLeader makes one attempt.
func askLeader[Req, Resp any](ctx context.Context, r *route.Router, at location, method calls.Method[Req, Resp],
	here func(context.Context, Req) (Resp, error), req Req) (Resp, error) {
	if at.leaderOnly {
		return here(ctx, req)
	}
	return route.TryLeader(ctx, r, at.call(), func(ctx context.Context, leader raft.ServerAddress) (Resp, error) {
		if leader == metadata.ServerAddress(r.ID) {
			return here(ctx, req)
		}
		return method.Call(ctx, r.Peers, leader, req)
	})
}

// retry repeats an attempt while leadership moves, unless the client finds the leader itself.
func (s *Service) retry(ctx context.Context, at location, attempt func() error) error {
	if at.leaderOnly {
		return attempt()
	}
	return s.route.Repeat(ctx, at.call(), attempt)
}

// Package coordinators finds who coordinates a consumer group or a transactional ID: the broker that leads the
// partition of Topic to which its name belongs. On that broker, a Pair is the partition's service.
package coordinators

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"unicode/utf16"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/partition"
)

// Topic holds the coordinator partitions, under Kafka's name.
const Topic = "__consumer_offsets"

// Pair is the coordinators of one partition.
type Pair struct {
	*service.Joint
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
}

// Join makes one service of both.
func Join(groups *group.Coordinator, transactions *txn.Coordinator) *Pair {
	joint := service.Join(service.Part{Commands: group.Commands, Service: groups},
		service.Part{Commands: txn.Commands, Service: transactions})
	return &Pair{joint, groups, transactions}
}

// Of returns the coordinators of a replica; nil unless they serve.
func Of(h *replicas.Replica) *Pair {
	c, _ := h.Service().(*Pair)
	return c
}

// Finder finds coordinators.
type Finder struct {
	route       *route.Router
	createTopic func(context.Context) error
}

// New returns a Finder. createTopic makes Topic.
func New(r *route.Router, createTopic func(context.Context) error) *Finder {
	return &Finder{r, createTopic}
}

// partitionFor is the partition that coordinates a name: the one that Kafka would choose, by the absolute value of
// Java's hash of the text. The number of partitions never changes once the topic exists.
func partitionFor(name string, partitions int) int32 {
	var h int32
	for _, unit := range utf16.Encode([]rune(name)) {
		h = 31*h + int32(unit)
	}
	switch {
	case h == math.MinInt32:
		h = 0
	case h < 0:
		h = -h
	}
	return h % int32(partitions)
}

// Partition finds the coordinator partition of a group or transactional ID. The topic is created on first use, when the
// cluster has had the time to grow to its size.
func (f *Finder) Partition(ctx context.Context, name string) (api.TopicPartition, error) {
	if name == "" {
		return api.TopicPartition{}, api.Errorf(api.CodeInvalidRequest, "the group has no name")
	}
	t := f.route.Metadata.Latest().Topic(Topic)
	if t == nil {
		var err error
		if t, err = f.create(ctx); err != nil {
			return api.TopicPartition{}, err
		}
	}
	return api.TopicPartition{Topic: Topic, Partition: partitionFor(name, len(t.Partitions))}, nil
}

func (f *Finder) create(ctx context.Context) (*metadata.Topic, error) {
	f.route.Sync(ctx)
	if t := f.route.Metadata.Latest().Topic(Topic); t != nil {
		return t, nil
	}
	if err := f.createTopic(ctx); err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
		return nil, &api.Error{Code: api.CodeCoordinatorNotAvailable, Message: fmt.Sprintf("creating %s: %v", Topic, err),
			Cause: err}
	}
	if t := f.route.Metadata.Latest().Topic(Topic); t != nil {
		return t, nil
	}
	return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "%s is being created: try again shortly", Topic)
}

// Find returns where clients reach the coordinator.
func (f *Finder) Find(ctx context.Context, name string) (api.Endpoint, error) {
	tp, err := f.Partition(ctx, name)
	if err != nil {
		return api.Endpoint{}, err
	}
	_, err = f.route.LedHere(ctx, tp)
	if err == nil {
		return *f.route.Endpoint(f.route.ID), nil
	}
	if e, ok := err.(*api.Error); ok && e.Code == api.CodeNotLeader && e.Leader != nil {
		return *e.Leader, nil
	}
	if api.CodeOf(err) == api.CodeNotLeader { // known, but not its address
		err = api.Errorf(api.CodeLeaderNotAvailable, "the address of the coordinator is not known yet")
	}
	return api.Endpoint{}, routeError(err, name)
}

// Here returns the coordinators of a name if they are here and serve. Otherwise CodeNotCoordinator names the broker
// that has them, and CodeCoordinatorNotAvailable says that there are none at the moment.
func (f *Finder) Here(ctx context.Context, name string) (*Pair, error) {
	_, pair, err := f.here(ctx, name)
	return pair, err
}

func (f *Finder) here(ctx context.Context, name string) (*replicas.Replica, *Pair, error) {
	tp, err := f.Partition(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, f.route.LeaderWait)
	defer cancel()
	for {
		h, err := f.route.LedHere(ctx, tp)
		if err != nil {
			return nil, nil, routeError(err, name)
		}
		routes := f.route.Wait()
		if c := Of(h); c != nil {
			return h, c, nil
		}
		select {
		case <-routes:
		case <-ctx.Done():
			return nil, nil, api.Errorf(api.CodeCoordinatorNotAvailable, "the coordinator of %q is starting: try again shortly",
				name)
		}
	}
}

// Read has look read the state of coordinators that are here. Their leadership is confirmed afterwards, as a
// coordinator that was cut off may not know yet that there is another.
func (f *Finder) Read(ctx context.Context, name string, look func(*Pair) error) error {
	h, pair, err := f.here(ctx, name)
	if err != nil {
		return err
	}
	r := h.Open()
	if r == nil {
		return routeError(f.route.Error(partition.ErrClosed, &h.TP), name)
	}
	term, err := r.Serving()
	if err == nil {
		if err := look(pair); err != nil {
			return f.Error(err, name)
		}
		err = f.route.Confirm(ctx, r, term)
	}
	return routeError(f.route.Error(err, &h.TP), name)
}

// All are the coordinators that serve on this broker, with the replicas that they have their state from.
func (f *Finder) All() iter.Seq2[*replicas.Replica, *Pair] {
	return func(yield func(*replicas.Replica, *Pair) bool) {
		for _, h := range f.route.Replicas().All() {
			if c := Of(h); c != nil && h.Leads() && !yield(h, c) {
				return
			}
		}
	}
}

// CheckAllServe returns CodeCoordinatorNotAvailable if this broker leads a partition of Topic besides those that have
// answered. A list would lack what that partition has.
func (f *Finder) CheckAllServe(answered []int32) error {
	for _, h := range f.route.Replicas().All() {
		if h.TP.Topic == Topic && h.Leads() && !slices.Contains(answered, h.TP.Partition) {
			return api.Errorf(api.CodeCoordinatorNotAvailable, "a coordinator of broker %d is starting: try again shortly",
				f.route.ID)
		}
	}
	return nil
}

// AskAll asks all brokers that have coordinators, for as long as two calls may take: see route.AskLeaders. Before Topic
// is made, there are none.
func AskAll[T any](
	ctx context.Context, f *Finder, ask func(context.Context, raft.ServerAddress) (T, error), about func(T) []int32,
) ([]T, error) {
	if f.route.Metadata.Latest().Topic(Topic) == nil {
		if !f.route.Sync(ctx) {
			return nil, api.Errorf(api.CodeCoordinatorNotAvailable,
				"broker %d cannot look up coordinators right now: try again shortly", f.route.ID)
		}
		if f.route.Metadata.Latest().Topic(Topic) == nil {
			return nil, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*f.route.CallTimeout)
	defer cancel()
	out, err := route.AskLeaders(ctx, f.route, Topic, ask, about)
	if err != nil && api.CodeOf(err) == api.CodeLeaderNotAvailable {
		err = &api.Error{Code: api.CodeCoordinatorNotAvailable, Message: err.Error(), Cause: err}
	}
	return out, err
}

// routeError turns the errors of routing into those that group members know.
func routeError(err error, name string) error {
	e, ok := err.(*api.Error)
	if !ok {
		return err
	}
	switch e.Code {
	case api.CodeNotLeader:
		return &api.Error{Code: api.CodeNotCoordinator, Leader: e.Leader,
			Message: fmt.Sprintf("another broker coordinates %q", name), Cause: e}
	case api.CodeLeaderNotAvailable, api.CodeUnknownTopicOrPartition:
		return &api.Error{Code: api.CodeCoordinatorNotAvailable,
			Message: fmt.Sprintf("%q has no coordinator at the moment: try again shortly", name), Cause: e}
	}
	return e
}

// Error completes an error of a coordinator here: if it does not lead any more, clients are told who does.
func (f *Finder) Error(err error, name string) error {
	err = f.route.Error(err, nil)
	e, ok := err.(*api.Error)
	t := f.route.Metadata.Latest().Topic(Topic)
	if !ok || e.Code != api.CodeNotCoordinator || e.Leader != nil || t == nil {
		return err
	}
	leader := f.route.Leader(t.Partitions[partitionFor(name, len(t.Partitions))])
	if leader == api.NoBroker || leader == f.route.ID {
		return err
	}
	named := *e
	named.Leader = f.route.Endpoint(leader)
	return &named
}

// CheckOffsets refuses offsets of partitions that do not exist, or not any more.
func (f *Finder) CheckOffsets(ctx context.Context, offsets []api.OffsetCommit) error {
	missing := func(o api.OffsetCommit) bool {
		id, _ := f.route.Identify(o.TopicPartition)
		return id == 0 || o.PartitionID != 0 && o.PartitionID != id
	}
	if !slices.ContainsFunc(offsets, missing) {
		return nil
	}
	synced := f.route.Sync(ctx)
	i := slices.IndexFunc(offsets, missing)
	switch {
	case i < 0:
		return nil
	case !synced:
		return f.CannotTell(offsets[i].TopicPartition)
	}
	return route.UnknownPartition(offsets[i].TopicPartition)
}

// CannotTell is the error for a partition that is not in this broker's metadata, when those may lag.
func (f *Finder) CannotTell(tp api.TopicPartition) error {
	return &api.Error{Code: api.CodeCoordinatorNotAvailable, TP: &tp, Cause: f.route.CannotTell(tp),
		Message: "the group coordinator cannot look up partitions right now: try again shortly"}
}

package route

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// syncWait bounds how long this broker tries to bring its metadata up to date before it calls a topic unknown.
const syncWait = time.Second

// currentWait bounds how long a change waits for current metadata. It outlasts an election of the metadata's leader, as
// the change itself does: librdkafka does not repeat a deletion that was refused.
const currentWait = 30 * time.Second

// Sync brings this broker's metadata up to date with what was committed when it was called. It returns false if that
// took longer than syncWait. Then nobody knows whether a topic that is missing here exists.
func (r *Router) Sync(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.SyncWait, syncWait))
	defer cancel()
	_, err := r.syncs.Do(ctx)
	return err == nil
}

// Current is UpToDate with all fields of the State filled, as by metadata.Node.State.
func (r *Router) Current(ctx context.Context) (*metadata.State, error) {
	if _, err := r.UpToDate(ctx); err != nil {
		return nil, err
	}
	return r.Metadata.State(), nil
}

// UpToDate returns the metadata with all that was committed when it was called. A change that is made of what the
// metadata says begins with it. Sync is not enough there: the change would go on with old metadata, and succeed.
func (r *Router) UpToDate(ctx context.Context) (*metadata.State, error) {
	ctx, cancel := context.WithTimeout(ctx, currentWait)
	defer cancel()
	if err := r.Metadata.Sync(ctx); err != nil {
		return nil, r.Error(err, nil)
	}
	return r.Metadata.Latest(), nil
}

// FindTopic is the topic by the metadata of this broker, brought up to date first if it is not there.
// CodeUnknownTopicOrPartition: there is none. CodeLeaderNotAvailable: nobody can tell at the moment.
func (r *Router) FindTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if t := r.Metadata.Latest().Topic(name); t != nil {
		return t, nil
	}
	synced := r.Sync(ctx)
	if t := r.Metadata.Latest().Topic(name); t != nil {
		return t, nil
	}
	if !synced {
		return nil, api.Errorf(api.CodeLeaderNotAvailable,
			"broker %d cannot currently determine whether there is a topic %q: try again shortly", r.ID, name)
	}
	return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
}

// Level returns the cluster's feature level for a request that needs one. A broker with an empty disk, or one that was
// away, may know too low a level. Then the error has the code again, which is to make the client try again.
func (r *Router) Level(needed feature.Level, again api.Code) (feature.Level, error) {
	synced := r.Synced() // first: the level may rise before this does
	level := r.Metadata.Level()
	if level < needed && (!synced || r.Metadata.Latest().Level >= needed) {
		return level, api.Errorf(again, "broker %d does not know the cluster's feature level yet: try again shortly", r.ID)
	}
	return level, nil
}

// Identify tells a partition from an earlier one of the same name. It returns its ID, 0 if it is not known here, and
// the ID that the next new partition gets.
func (r *Router) Identify(tp api.TopicPartition) (id, next api.PartitionID) {
	s := r.Metadata.Latest()
	if p := s.Find(tp); p != nil {
		id = api.PartitionID(p.Group)
	}
	return id, api.PartitionID(s.NextGroup)
}

// CheckIdentity refuses what is meant for another partition than the one that has the name: one that was deleted, or
// one that is not known here yet. ID 0 is any.
func (r *Router) CheckIdentity(tp api.TopicPartition, id api.PartitionID) error {
	if id == 0 {
		return nil
	}
	now, next := r.Identify(tp)
	switch {
	case id == now:
		return nil
	case id >= next:
		return r.CannotTell(tp)
	}
	return &api.Error{Code: api.CodeUnknownTopicOrPartition, TP: new(tp),
		Message: fmt.Sprintf("partition %d of topic %q was deleted with its topic", tp.Partition, tp.Topic)}
}

// LeaderByID is the leader of the partition with an ID; no broker and no error if that partition was deleted. One state
// of the metadata has to say all of that: the next one may know a partition that this one does not.
func (r *Router) LeaderByID(tp api.TopicPartition, id api.PartitionID) (api.BrokerID, error) {
	s := r.Metadata.Latest()
	p := s.Find(tp)
	switch {
	case p != nil && api.PartitionID(p.Group) == id:
		if leader := r.Leader(p); leader != api.NoBroker {
			return leader, nil
		}
		return api.NoBroker, r.LeaderElsewhere(tp, api.NoBroker)
	case id >= api.PartitionID(s.NextGroup):
		return api.NoBroker, r.CannotTell(tp)
	}
	return api.NoBroker, nil
}

package topology

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// This file has the rules for clients of a cluster whose topics a mirror has made read-only.

// isDemoted reports whether a switchover is moving a topic to another cluster. stored may be nil.
func isDemoted(stored *metadata.Topic) bool {
	return stored != nil && stored.Mirror != nil && stored.Mirror.Mode == metadata.MirrorReadOnly
}

// hasMoved reports whether a topic is read-only, and its mirror has had a switchover away from this cluster. Clients
// that still use the topic here have missed that switchover.
func hasMoved(s *metadata.State, stored *metadata.Topic) bool {
	if stored == nil || !stored.ReadOnly() {
		return false
	}
	link := s.Mirrors[stored.Mirror.Link]
	return isDemoted(stored) || link != nil && link.PeerAttempt != 0
}

// TopicOfQueue returns the topic of the durable queue with a name and an ID, or nil if there is no such queue.
func TopicOfQueue(s *metadata.State, name mq.Name, id mq.QueueID) *metadata.Topic {
	if sub, ok := s.SubscriptionQueue(name.Topic()); ok && sub.ID() == id {
		return sub.Topic
	}
	if stored := s.Topic(name.Topic()); stored != nil && stored.ID == id {
		return stored
	}
	return nil
}

func mirroredQueue(name mq.Name, stored *metadata.Topic) error {
	return mq.Refuse(mq.PreconditionFailed, "%s belongs to mirror '%s': change it where it is writable",
		subject{"queue", name}, stored.Mirror.Link)
}

var errSwitchingOver = api.Errorf(api.CodeCoordinatorNotAvailable,
	"definitions cannot change during the switchover of a mirror: try again shortly")

// checkSwitchover refuses a change that the target of a switchover would not get. Virtual hosts, exchanges and policies
// also serve queues that stay in this cluster, so their changes only wait until the switchover has ended.
func (t *Topology) checkSwitchover(e registry.Entry) error {
	s := t.route.Metadata.Latest()
	if len(s.Mirrors) == 0 {
		return nil
	}
	switch e.Kind {
	case registry.Queue:
		if stored := TopicOfQueue(s, nameOf(e.Key), e.ID); e.Revision == declared && isDemoted(stored) {
			return mirroredQueue(nameOf(e.Key), stored)
		}
	case registry.QueueBinding:
		name := mq.Name{VHost: e.VHost, Name: e.Destination}
		if stored := TopicOfQueue(s, name, e.ID); hasMoved(s, stored) {
			return mirroredQueue(name, stored)
		}
	default:
		if isSwitchingOver(s, tenancy.Of(e.VHost)) {
			return errSwitchingOver
		}
	}
	return nil
}

// isSwitchingOver reports whether this cluster is the demoted source of a mirror that may copy a tenant's definitions.
func isSwitchingOver(s *metadata.State, k tenancy.Key) bool {
	ofTenant := func(stored *metadata.Topic) bool { return tenancy.Of(stored.Name) == k }
	for name, link := range s.Mirrors {
		if link.Mode() != metadata.MirrorReadOnly {
			continue
		}
		if k == tenancy.Default || slices.ContainsFunc(s.MirrorTopics(name), ofTenant) {
			return true
		}
	}
	return false
}

// checkRemoval keeps a client from deleting a mirror's topic, and any queue that a switchover is moving.
func (t *Topology) checkRemoval(q *mq.Queue) error {
	stored := TopicOfQueue(t.route.Metadata.Latest(), q.Name, q.ID)
	deletesTopic := q.Subscription == "" && !keepsTopic(q)
	if isDemoted(stored) || stored != nil && stored.ReadOnly() && deletesTopic {
		return mirroredQueue(q.Name, stored)
	}
	return nil
}

// withoutStandbyQueues removes the queues that follow another cluster, if the message also has a durable queue of this
// one. A copied binding would otherwise make the messages of this cluster's own applications fail. In all other cases
// the read-only queue stays, and refuses the message.
func withoutStandbyQueues(s *metadata.State, to []mq.Destination) []mq.Destination {
	writable := func(d mq.Destination) bool {
		stored := s.Topic(d.Queue.Topic)
		return stored != nil && !stored.ReadOnly()
	}
	if len(s.Mirrors) == 0 || !slices.ContainsFunc(to, writable) {
		return to
	}
	return slices.DeleteFunc(to, func(d mq.Destination) bool {
		stored := s.Topic(d.Queue.Topic)
		return stored != nil && stored.ReadOnly() && !hasMoved(s, stored) && !isArriving(s, stored)
	})
}

// isArriving reports whether a switchover is moving a read-only topic to this cluster. Its publishers may be here
// already, and the source no longer takes their messages.
func isArriving(s *metadata.State, stored *metadata.Topic) bool {
	link := s.Mirrors[stored.Mirror.Link]
	return link != nil && link.State == mirror.Draining
}

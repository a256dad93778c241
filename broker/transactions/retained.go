package transactions

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// A deleted topic whose subscriptions still drain it keeps its partitions, under the name api.RetainedTopic. Their open
// transactions need their markers, or the subscriptions would lose committed records.

// locate returns a participant under the name that it has in this broker's metadata, which may be older or newer than
// the given name. If there is no such partition, it returns the participant unchanged.
func (t *Transactions) locate(x txn.Participant) (_ txn.Participant, exists bool) {
	s := t.route.Metadata.Latest()
	isIn := func(topic string) bool {
		p := s.Find(api.TopicPartition{Topic: topic, Partition: x.Partition})
		return p != nil && api.PartitionID(p.Group) == x.ID
	}
	if x.ID == 0 { // an operator's marker is for whichever partition has the name
		return x, false
	}
	if isIn(x.Topic) {
		return x, true
	}
	original := api.OriginalTopic(x.Topic)
	for name := range s.AllTopics() {
		if api.OriginalTopic(name) == original && isIn(name) {
			x.Topic = name
			return x, true
		}
	}
	return x, false
}

// confirmDeleted returns a retriable error if a participant seems to be deleted only because it has just been renamed.
func (t *Transactions) confirmDeleted(x txn.Participant) error {
	if _, exists := t.locate(x); exists {
		return api.Errorf(api.CodeLeaderNotAvailable, "%s/%d has just been renamed", x.Topic, x.Partition)
	}
	return nil
}

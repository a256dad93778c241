package queues

import "github.com/flotilla-log/flotilla/broker/api"

// retryIfRetained makes the error of a call retriable if the deletion of its topic overtook it, and the subscription
// has kept its backlog. Clients stop for good when they hear that a subscription does not exist.
func (q *Queues) retryIfRetained(ref api.QueueRef, err error) error {
	if err == nil || api.CodeOf(err) != api.CodeUnknownTopicOrPartition && api.CodeOf(err) != api.CodeUnknownGroup {
		return err
	}
	s, _ := q.subscription(q.route.Metadata.Latest(), ref.Subscription)
	if s.Topic == ref.Queue || s.Topic == "" || api.OriginalTopic(s.Topic) != ref.Queue {
		return err
	}
	return api.Errorf(api.CodeLeaderNotAvailable, "topic %q was deleted, and subscription %q now reads %q: try again",
		ref.Queue, ref.Subscription, s.Topic)
}

package topology

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A stream is a durable queue of the type mq.StreamType, whose topic is a plain one. There are three cases:
//
//   - A declaration has created the topic (mq.OriginCreated). Only then do the stream's arguments and policy set the
//     topic's retention, and only then is the topic deleted with the stream.
//   - The topic existed before it was declared or bound (mq.OriginAdopted).
//   - The stream is implicit: a plain topic of the default virtual host without an entry. Reading and writing it
//     change nothing in the registry, so its name stays free for a volatile queue.

const (
	segmentArgument = "x-stream-max-segment-size-bytes"
	// segmentArgumentMax is RabbitMQ's limit. The others are those of segment.bytes.
	segmentArgumentMax               = 3_000_000_000
	segmentBytesMin, segmentBytesMax = 64 << 10, 2 << 30
)

// streamRules has the arguments that only streams check. The other queue types ignore them.
var streamRules = map[string]rule{"x-stream-filter-size-bytes": between(16, 255)}

// streamPolicyRules has the policy keys that only streams support.
var streamPolicyRules = map[string]rule{
	"max-age": age, "stream-max-segment-size-bytes": between(0, segmentArgumentMax),
	"stream-filter-size-bytes": streamRules["x-stream-filter-size-bytes"],
	"initial-cluster-size":     between(0, math.MaxInt64),
}

// sharedPolicyKeys are the other keys that a policy for a stream may have.
var sharedPolicyKeys = []string{
	"max-length-bytes", "retention-ms", "retention-bytes", "consumer-timeout", "queue-leader-locator", "queue-version",
	"alternate-exchange",
}

func age(value any) string {
	if _, ok := mq.ParseAge(value); !ok {
		return "expected a positive number with one of the units Y, M, D, h, m and s, such as 7D"
	}
	return ""
}

func isStream(d mq.QueueDefinition) bool { return d.Type() == mq.StreamType }

// sameStream is sameQueue for an existing stream.
func sameStream(received mq.QueueDefinition, current *mq.Queue) (err error) {
	s := subject{"queue", current.Name}
	if !isStream(received) {
		return mq.Refuse(mq.PreconditionFailed, "%v; %s",
			sameValue(s, "x-queue-type", received.Arguments["x-queue-type"], mq.StreamType), mq.AsQueueHint(current.Topic))
	}
	err = cmp.Or(sameValue(s, "durable", received.Durable, true), sameValue(s, "auto_delete", received.AutoDelete, false))
	if current.Origin != mq.OriginCreated { // the arguments have no effect
		return err
	}
	for _, key := range typeArguments[mq.StreamType] {
		err = cmp.Or(err, sameValue(s, key, received.Arguments[key], current.Arguments[key]))
	}
	return err
}

// hasStreamKeys reports whether a policy has keys that only streams support.
func hasStreamKeys(definition mq.Table) bool {
	for key := range streamPolicyRules {
		if definition[key] != nil {
			return true
		}
	}
	return false
}

// fitsStreams reports whether streams support all keys of a policy. As in RabbitMQ, other policies pass them over.
func fitsStreams(definition mq.Table) bool {
	for key := range definition {
		if _, own := streamPolicyRules[key]; !own && !slices.Contains(sharedPolicyKeys, key) {
			return false
		}
	}
	return true
}

// streamSettings returns what a policy overrides in a stream's topic. The topic has had the arguments since its
// creation.
func streamSettings(policy mq.Table) mq.QueueSettings {
	s := noSettings
	s.RetentionMs = optionalInteger(policy["retention-ms"])
	if ms, ok := mq.ParseAge(policy["max-age"]); ok {
		s.RetentionMs = &ms
	}
	s.RetentionBytes = cmp.Or(optionalInteger(policy["max-length-bytes"]), optionalInteger(policy["retention-bytes"]))
	return s
}

// streamTopic describes the topic of a new stream. Without arguments, a stream keeps all messages.
func (t *Topology) streamTopic(d mq.QueueDefinition) api.CreateTopicRequest {
	settings := map[string]string{
		"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete",
		"max.message.bytes": t.cfg.TopicSettings["max.message.bytes"],
	}
	if ms, ok := mq.ParseAge(d.Arguments["x-max-age"]); ok {
		settings["retention.ms"] = strconv.FormatInt(ms, 10)
	}
	if n, ok := mq.Integer(d.Arguments["x-max-length-bytes"]); ok {
		settings["retention.bytes"] = strconv.FormatInt(n, 10)
	}
	if n, ok := mq.Integer(d.Arguments[segmentArgument]); ok {
		settings["segment.bytes"] = strconv.FormatInt(min(max(n, segmentBytesMin), segmentBytesMax), 10)
	}
	return api.CreateTopicRequest{Name: d.Name.Topic(), Partitions: 1, AllowCollision: true, Settings: settings,
		Objects: []api.ObjectWrite{destination.CreatedAsStream.Put("", struct{}{})}}
}

// streamOrigin returns the origin of a stream that is declared now.
func (t *Topology) streamOrigin(stored *metadata.Topic) mq.Origin {
	s := t.route.Metadata.Latest()
	mark, _ := destination.CreatedAsStream.Get(s.Catalog.Of(catalog.Topic(stored.Name)), "") // it was validated
	if mark.Version == 0 {
		return mq.OriginAdopted
	}
	return mq.OriginCreated
}

func (t *Topology) isPlain(stored *metadata.Topic) bool {
	return stored != nil && !stored.Internal && !t.isQueue(stored)
}

// implicitStream returns a plain topic as a stream, or no queue below feature.TopicQueues.
func (t *Topology) implicitStream(name mq.Name, stored *metadata.Topic) (queue, error) {
	if level, err := t.route.Level(feature.TopicQueues, api.CodeCoordinatorNotAvailable); level < feature.TopicQueues {
		return queue{}, err
	}
	q := newQueue(name, stored.ID, mq.Owner{})
	q.Arguments, q.Stream, q.Origin, q.implicit = implicitArguments, true, mq.OriginAdopted, true
	return q, nil
}

// implicitStreams returns the implicit stream that a scope names, if there is one.
func (t *Topology) implicitStreams(scope mq.Scope) []*mq.Queue {
	name := mq.Name{VHost: scope.VHost, Name: scope.Queue}
	if !adoptable(name) {
		return nil
	}
	if stored := t.topicOf(name.Topic()); t.isPlain(stored) {
		if q, _ := t.implicitStream(name, stored); q.Queue != nil { // a list leaves out what is not known yet
			return []*mq.Queue{q.Queue}
		}
	}
	return nil
}

var implicitArguments = mq.Table{"x-queue-type": mq.StreamType}

// prepareStream checks that a stream can be bound, and registers an implicit one.
func (t *Topology) prepareStream(ctx context.Context, q queue, managed bool) error {
	if managed { // the caller's right to write to the topic is unchecked
		return mq.Refuse(mq.PreconditionFailed, "%s is a stream: %s", subject{"queue", q.Name}, mq.AsQueueHint(q.Topic))
	}
	if err := t.checkPlacement(q.Queue); err != nil || !q.implicit {
		return err
	}
	_, err := t.store(ctx, withOrigin(queueEntry(q.QueueDefinition, q.ID, mq.Owner{}, adopted), mq.OriginAdopted))
	return err
}

// checkPlacement refuses a stream whose writers must choose the partition of each record themselves.
func (t *Topology) checkPlacement(q *mq.Queue) error {
	stored := t.topicOf(q.Topic)
	if stored == nil {
		return nil
	}
	s := subject{"stream", q.Name}
	switch {
	case stored.Shards != nil:
		return mq.Refuse(mq.PreconditionFailed, "%s is a Kinesis stream, to which AMQP cannot write", s)
	case stored.KeyPartitioner() == "manual":
		return mq.Refuse(mq.PreconditionFailed, "%s has %s=manual, so AMQP cannot write to it", s, metadata.KeyPartitioner)
	}
	return nil
}

package kafka

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// commitTo commits offsets to a broker that refuses all of them if check refuses one. It returns the error codes, and
// the offsets that were stored.
func commitTo(
	t *testing.T, check func(api.OffsetCommit) error, topics ...kmsg.OffsetCommitRequestTopic,
) (errs []int16, stored []api.OffsetCommit) {
	t.Helper()
	f := newFake()
	f.commit = func(offsets []api.OffsetCommit) error {
		for _, o := range offsets {
			if err := check(o); err != nil {
				return err
			}
		}
		stored = append(stored, offsets...)
		return nil
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Topics = 8, "g", topics
	s := &service{broker: f}
	for _, topic := range s.offsetCommit(t.Context(), nil, req).(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range topic.Partitions {
			errs = append(errs, p.ErrorCode)
		}
	}
	return errs, stored
}

// Of the offsets that a request has for one partition the last counts, as in Kafka. All get the outcome of that commit.
func TestCommitNamesAPartitionTwice(t *testing.T) {
	twice := kmsg.OffsetCommitRequestTopic{Topic: "orders",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}, {Offset: 9}}}
	errs, stored := commitTo(t, func(api.OffsetCommit) error { return nil }, twice)
	if !slices.Equal(errs, []int16{errNone, errNone}) || len(stored) != 1 || stored[0].Offset != 9 {
		t.Errorf("errors %v, stored %+v", errs, stored)
	}
	errs, _ = commitTo(t, func(api.OffsetCommit) error { return api.Errorf(api.CodeIllegalGeneration, "old") }, twice)
	if !slices.Equal(errs, []int16{errIllegalGeneration, errIllegalGeneration}) {
		t.Errorf("errors of a commit that was refused: %v", errs)
	}
}

// A topic that was deleted, or that the client may not read, keeps no other topic's offsets from being committed,
// however many partitions it has.
func TestCommitBesideALargeTopicThatIsRefused(t *testing.T) {
	large := kmsg.OffsetCommitRequestTopic{Topic: "large"}
	for i := range int32(2 * commitRetries) {
		large.Partitions = append(large.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i})
	}
	orders := kmsg.OffsetCommitRequestTopic{Topic: "orders",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}}}
	for _, code := range []api.Code{api.CodeUnknownTopicOrPartition, api.CodeTopicNotAuthorized} {
		errs, stored := commitTo(t, func(o api.OffsetCommit) error {
			if o.Topic == "large" {
				return &api.Error{Code: code, TP: &o.TopicPartition}
			}
			return nil
		}, large, orders)
		want := append(slices.Repeat([]int16{codes[code][group]}, len(large.Partitions)), errNone)
		if !slices.Equal(errs, want) || len(stored) != 1 {
			t.Errorf("%v: errors %v, stored %+v", code, slices.Compact(errs), stored)
		}
	}
}

// A commit of -1 takes the group's offset away, as in Kafka. So does one below -2.
func TestCommitOfNoOffset(t *testing.T) {
	errs, stored := commitTo(t, func(api.OffsetCommit) error { return nil }, kmsg.OffsetCommitRequestTopic{
		Topic:      "orders",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: -1}, {Partition: 1, Offset: -3}},
	})
	if !slices.Equal(errs, []int16{errNone, errNone}) || len(stored) != 2 || stored[0].Offset != -1 ||
		stored[1].Offset != -1 {
		t.Errorf("errors %v, stored %+v", errs, stored)
	}
}

// trimmed has topics whose first partition starts at offset 7. The start of their second one is not known.
type trimmed struct{ api.Broker }

func (trimmed) DescribeTopic(context.Context, string) (api.TopicDescription, error) {
	return api.TopicDescription{Partitions: []api.PartitionDescription{{LogStart: 7}, {Partition: 1, LogStart: -1}}}, nil
}

func TestCommitOfTheEarliestOffset(t *testing.T) {
	f := newFake()
	var stored []api.OffsetCommit
	f.commit = func(offsets []api.OffsetCommit) error {
		stored = offsets
		return nil
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Topics = 8, "g", []kmsg.OffsetCommitRequestTopic{{Topic: "orders",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: -2}, {Partition: 1, Offset: -2}}}}
	(&service{broker: trimmed{f}}).offsetCommit(t.Context(), nil, req)
	if len(stored) != 2 || stored[0].Offset != 7 || stored[1].Offset != -1 {
		t.Errorf("stored %+v", stored)
	}
}

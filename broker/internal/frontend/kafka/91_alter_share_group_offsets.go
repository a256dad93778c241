package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// AlterShareGroupOffsets, version 0 (KIP-932). The group must be without members. If it does not exist, it does
// afterwards.

func (s *service) alterShareGroupOffsets(
	ctx context.Context, _ *request, req *kmsg.AlterShareGroupOffsetsRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	err := s.emptyShareGroup(ctx, req.GroupID)
	if api.CodeOf(err) == api.CodeUnknownGroup && err != nil {
		err = nil
		readable := func(t kmsg.AlterShareGroupOffsetsRequestTopic) bool {
			return s.may(api.OpRead, api.ResourceTopic, t.Topic)
		}
		if len(req.Topics) == 0 || slices.ContainsFunc(req.Topics, readable) { // otherwise each topic is refused below
			err = s.makeShareGroup(ctx, req.GroupID)
		}
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, group), messageOf(err)
		return resp
	}
	names := make([]string, len(req.Topics))
	for i, t := range req.Topics {
		names[i] = t.Topic
	}
	topics := s.topicsNamed(names)
	for _, t := range req.Topics {
		out := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		out.Topic, out.TopicID = t.Topic, topics[t.Topic].ID
		for _, p := range t.Partitions {
			part := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			to := api.SharePosition{TopicPartition: api.TopicPartition{Topic: t.Topic, Partition: p.Partition},
				Offset: record.Offset(p.StartOffset)}
			err := s.broker.SeekShareGroup(ctx, req.GroupID, to)
			part.Partition, part.ErrorCode, part.ErrorMessage = p.Partition, codeOf(err, group), messageOf(err)
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// emptyShareGroup fails if there is no share group of this name, or if it has members.
func (s *service) emptyShareGroup(ctx context.Context, name string) error {
	d, err := s.shareGroup(ctx, name)
	if err == nil && len(d.Members) > 0 {
		err = api.Errorf(api.CodeGroupNotEmpty, "group %q has %d members: stop them first", name, len(d.Members))
	}
	return err
}

// makeShareGroup makes a group as its first member would: by joining. Then it leaves.
func (s *service) makeShareGroup(ctx context.Context, name string) error {
	beat := api.ConsumerHeartbeat{
		MemberRef: api.MemberRef{Group: name, MemberID: "operator"}, Topics: []string{}, Owned: []api.TopicPartition{},
		Share: true,
	}
	place, err := s.broker.ConsumerHeartbeat(ctx, beat)
	if err == nil {
		beat.MemberID, beat.Generation = place.MemberID, -1
		_, err = s.broker.ConsumerHeartbeat(ctx, beat)
	}
	return err
}

package kafka

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ConsumerGroupHeartbeat, versions 0 to 1 (KIP-848). v1: regular expressions, and members choose their IDs.

func (s *service) consumerGroupHeartbeat(
	ctx context.Context, r *request, req *kmsg.ConsumerGroupHeartbeatRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	place, err := s.heartbeatOf(ctx, r, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, group), messageOf(err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = text(place.MemberID), place.Epoch,
		int32(place.Interval.Milliseconds())
	if place.Assignment != nil {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		s.eachTopic(place.Assignment, func(t api.TopicMetadata, partitions []int32) {
			resp.Assignment.Topics = append(resp.Assignment.Topics,
				kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.ID, Partitions: partitions})
		})
	}
	return resp
}

func (s *service) heartbeatOf(
	ctx context.Context, r *request, req *kmsg.ConsumerGroupHeartbeatRequest,
) (api.ConsumerPlace, error) {
	if req.Version >= 1 && req.MemberID == "" {
		return api.ConsumerPlace{}, api.Errorf(api.CodeInvalidRequest,
			"the member has no ID: since version 1 the client must generate it")
	}
	if err := refuseBlank(&req.Group, req.InstanceID, req.RackID); err != nil {
		return api.ConsumerPlace{}, err
	}
	beat := api.ConsumerHeartbeat{
		MemberRef: api.MemberRef{Group: req.Group, MemberID: req.MemberID, InstanceID: orEmpty(req.InstanceID),
			Generation: req.MemberEpoch},
		ClientID: r.clientID, ClientHost: "/" + s.caller.Host, Rack: orEmpty(req.RackID),
		RebalanceTimeout: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
		Topics:           req.SubscribedTopicNames, Regex: req.SubscribedTopicRegex, Assignor: req.ServerAssignor,
	}
	if req.Topics != nil {
		beat.Owned = []api.TopicPartition{}
	}
	known := topicNames{s: s}
	for _, t := range req.Topics {
		name, ok := known.find(t.TopicID)
		if !ok {
			beat.OwnsDeleted = beat.OwnsDeleted || len(t.Partitions) > 0
			continue
		}
		for _, p := range t.Partitions {
			beat.Owned = append(beat.Owned, api.TopicPartition{Topic: name, Partition: p})
		}
	}
	return s.broker.ConsumerHeartbeat(ctx, beat)
}

// refuseBlank refuses a heartbeat in which a name is blank. A name may be null.
func refuseBlank(names ...*string) error {
	if slices.ContainsFunc(names, func(name *string) bool { return name != nil && strings.TrimSpace(*name) == "" }) {
		return api.Errorf(api.CodeInvalidRequest, "the group ID, the instance ID and the rack must not be blank")
	}
	return nil
}

// eachTopic calls f for each topic among the partitions that still exists, with the numbers of its partitions.
func (s *service) eachTopic(tps []api.TopicPartition, f func(t api.TopicMetadata, partitions []int32)) {
	byName := map[string][]int32{}
	var names []string
	for _, tp := range tps {
		if byName[tp.Topic] == nil {
			names = append(names, tp.Topic)
		}
		byName[tp.Topic] = append(byName[tp.Topic], tp.Partition)
	}
	if len(names) == 0 {
		return
	}
	topics := s.topicsNamed(names)
	for _, name := range names {
		if t := topics[name]; len(t.Partitions) > 0 {
			f(t, byName[name])
		}
	}
}

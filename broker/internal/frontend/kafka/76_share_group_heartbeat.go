package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ShareGroupHeartbeat, version 1 (KIP-932). Version 0 was never released.

func (s *service) shareGroupHeartbeat(ctx context.Context, r *request, req *kmsg.ShareGroupHeartbeatRequest) reply {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	beat := api.ConsumerHeartbeat{
		MemberRef: api.MemberRef{Group: req.GroupID, MemberID: req.MemberID, Generation: req.MemberEpoch},
		ClientID:  r.clientID, ClientHost: "/" + s.caller.Host, Rack: orEmpty(req.RackID), RebalanceTimeout: -1,
		Topics: req.SubscribedTopicNames, Share: true,
	}
	if req.SubscribedTopicNames != nil { // whoever tells all wants to hear all
		beat.RebalanceTimeout, beat.Owned = 0, []api.TopicPartition{}
	}
	var place api.ConsumerPlace
	err := checkShareHeartbeat(req)
	if err == nil {
		place, err = s.broker.ConsumerHeartbeat(ctx, beat)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, group), messageOf(err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = text(place.MemberID), place.Epoch,
		int32(place.Interval.Milliseconds())
	if place.Assignment != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		s.eachTopic(place.Assignment, func(t api.TopicMetadata, partitions []int32) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.ID, Partitions: partitions})
		})
	}
	return resp
}

func checkShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	switch {
	case req.MemberID == "":
		return api.Errorf(api.CodeInvalidRequest, "the member has no ID: the client must generate it")
	case req.MemberEpoch == 0 && req.SubscribedTopicNames == nil:
		return api.Errorf(api.CodeInvalidRequest, "a joining member must send its subscription")
	}
	return refuseBlank(&req.GroupID, req.RackID)
}

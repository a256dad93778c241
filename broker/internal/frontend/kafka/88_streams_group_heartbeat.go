package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// StreamsGroupHeartbeat, versions 0 to 1 (KIP-1071). v1: the status MISSING_CLIENT_TAGS, and the recovery lag. Like a
// Kafka broker without a plug-in for them, the broker never asks for a description of the topology (KIP-1331).

// afterCreation is the heartbeat interval of a member that has created the internal topics, and will get tasks next.
const afterCreation = 500 * time.Millisecond

func (s *service) streamsGroupHeartbeat(ctx context.Context, r *request, req *kmsg.StreamsGroupHeartbeatRequest) reply {
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // null would leave the member's statuses in force
	out, err := s.streamsHeartbeatOf(ctx, r, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, group), messageOf(err)
		if resp.ErrorCode == errInvalidTopic {
			resp.ErrorCode = errStreamsInvalidTopology
		}
		return resp
	}
	s.createInternalTopics(r, &out)
	resp.MemberID, resp.MemberEpoch, resp.EndpointInformationEpoch = out.MemberID, out.Epoch, out.EndpointEpoch
	resp.HeartbeatIntervalMillis = int32(out.Interval.Milliseconds())
	resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag = int32(out.OffsetInterval.Milliseconds()), out.RecoveryLag
	for _, status := range out.Statuses {
		if status.Code != streamsgroup.MissingClientTags || req.Version >= 1 {
			resp.Status = append(resp.Status,
				kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(status.Code), StatusDetail: status.Detail})
		}
	}
	if a := out.Assignment; a != nil {
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = toTaskIDs(a.Active), toTaskIDs(a.Standby), toTaskIDs(nil)
	}
	resp.PartitionsByUserEndpoint = convert(out.Hosts, toHost)
	return resp
}

func (s *service) streamsHeartbeatOf(
	ctx context.Context, r *request, req *kmsg.StreamsGroupHeartbeatRequest,
) (streamsgroup.Reply, error) {
	if err := refuseBlank(&req.Group, req.InstanceID, req.RackID); err != nil {
		return streamsgroup.Reply{}, err
	}
	topology, err := fromTopology(req.Topology)
	if err != nil {
		return streamsgroup.Reply{}, err
	}
	beat := streamsgroup.Heartbeat{
		MemberRef: api.MemberRef{Group: req.Group, MemberID: req.MemberID, InstanceID: orEmpty(req.InstanceID),
			Generation: req.MemberEpoch},
		ClientID: r.clientID, ClientHost: "/" + s.caller.Host, Rack: orEmpty(req.RackID),
		RebalanceTimeout: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
		Topology:         topology, Process: req.ProcessID, EndpointEpoch: req.EndpointInformationEpoch,
		Offsets: convert(req.TaskOffsets, fromTaskOffset), EndOffsets: convert(req.TaskEndOffsets, fromTaskOffset),
		Shutdown: req.ShutdownApplication,
		Tags: convert(req.ClientTags, func(tag kmsg.StreamsGroupHeartbeatRequestClientTag) streamsgroup.Pair {
			return streamsgroup.Pair{Key: tag.Key, Value: tag.Value}
		}),
	}
	if e := req.UserEndpoint; e != nil {
		beat.Endpoint = &streamsgroup.Endpoint{Host: e.Host, Port: e.Port}
	}
	reports := req.ActiveTasks != nil
	if reports != (req.StandbyTasks != nil) || reports != (req.WarmupTasks != nil) {
		return streamsgroup.Reply{}, api.Errorf(api.CodeInvalidRequest,
			"a member must send all three lists of tasks or none")
	}
	if reports { // A warm-up task is a standby task that is about to become active.
		beat.Owned = &streamsgroup.Assignment{Active: fromTaskIDs(req.ActiveTasks),
			Standby: fromTaskIDs(slices.Concat(req.StandbyTasks, req.WarmupTasks))}
	}
	return streamsgroup.Beat(ctx, s.broker, beat)
}

// createInternalTopics creates the missing topics as the caller, so its ACLs, tenant and quotas apply. A failure is
// added to the status, and the next heartbeat tries again.
func (s *service) createInternalTopics(r *request, out *streamsgroup.Reply) {
	missing := out.Missing[:min(len(out.Missing), autoCreateMax)]
	if len(missing) == 0 {
		return
	}
	errs := changeTopics(s, r, int32(out.Interval.Milliseconds()), len(missing),
		func(ctx context.Context, i int) error { return s.createInternalTopic(ctx, missing[i]) },
		func(int) error { return nil }) // the creation goes on
	failed := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	if failed < 0 {
		out.Interval = min(out.Interval, afterCreation)
		return
	}
	for i, status := range out.Statuses {
		if status.Code == streamsgroup.MissingInternalTopics {
			out.Statuses[i].Detail += fmt.Sprintf("; creating %s failed: %v", missing[failed].Name, errs[failed])
		}
	}
}

func (s *service) createInternalTopic(ctx context.Context, t streamsgroup.InternalTopic) error {
	create, err := creation(&kmsg.CreateTopicsRequestTopic{
		Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1),
		Configs: convert(t.Settings, func(p streamsgroup.Pair) kmsg.CreateTopicsRequestTopicConfig {
			return kmsg.CreateTopicsRequestTopicConfig{Name: p.Key, Value: &p.Value}
		}),
	})
	if err == nil {
		_, err = s.broker.CreateTopic(ctx, create)
	}
	if codeOf(err, admin) == errTopicAlreadyExists { // another member was first
		return nil
	}
	return err
}

func toHost(h streamsgroup.Host) kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	type active = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	type standby = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
	return kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{
		UserEndpoint: kmsg.Endpoint{Host: h.Endpoint.Host, Port: h.Endpoint.Port},
		ActivePartitions: convert(h.Active,
			func(t streamsgroup.TopicPartitions) active { return active{Topic: t.Topic, Partitions: t.Partitions} }),
		StandbyPartitions: convert(h.Standby,
			func(t streamsgroup.TopicPartitions) standby { return standby{Topic: t.Topic, Partitions: t.Partitions} }),
	}
}

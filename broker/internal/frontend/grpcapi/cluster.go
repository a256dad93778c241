package grpcapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type clusterService struct {
	pb.UnimplementedClusterServer
	stopping context.Context
}

func (s *clusterService) metadata(ctx context.Context, topics []string) *pb.Metadata {
	if len(topics) == 0 {
		topics = nil
	}
	m := s.current(ctx, topics)
	out := &pb.Metadata{ClusterId: m.ClusterID, ControllerId: int32(m.Controller), Version: m.Version,
		FeatureLevel: int32(m.Level)}
	for _, b := range m.Brokers {
		out.Brokers = append(out.Brokers, toEndpoint(b))
	}
	for _, t := range m.Topics {
		topic := &pb.TopicMetadata{Topic: t.Name, TopicId: t.ID[:], Internal: t.Internal, Unknown: t.Unknown || t.Denied,
			KeyPartitioner: t.KeyPartitioner}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, &pb.PartitionMetadata{
				PartitionId: uint64(p.ID),
				Partition:   p.Partition, Leader: int32(p.Leader), LeaderEpoch: p.LeaderEpoch, Replicas: toIDs(p.Replicas),
			})
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// current returns the broker's metadata. If a topic is not in it, the broker first brings its metadata up to date. If
// that fails, the topic is left out of the answer rather than called unknown.
func (s *clusterService) current(ctx context.Context, topics []string) api.Metadata {
	m := brokerOf(ctx).Metadata(topics)
	unknown := func(t api.TopicMetadata) bool { return t.Unknown || t.Denied }
	if !slices.ContainsFunc(m.Topics, unknown) {
		return m
	}
	synced := brokerOf(ctx).SyncMetadata(ctx)
	m = brokerOf(ctx).Metadata(topics)
	if !synced {
		m.Topics = slices.DeleteFunc(m.Topics, unknown)
	}
	return m
}

func (s *clusterService) GetMetadata(ctx context.Context, req *pb.GetMetadataRequest) (*pb.Metadata, error) {
	return s.metadata(ctx, req.GetTopics()), nil
}

// WatchMetadata asks for the next change before it reads, so that no change falls between the two. Changes that
// come faster than the client reads are merged.
func (s *clusterService) WatchMetadata(
	req *pb.GetMetadataRequest, stream grpc.ServerStreamingServer[pb.Metadata],
) error {
	var last *pb.Metadata
	for {
		changed := brokerOf(stream.Context()).MetadataChanged()
		m := s.metadata(stream.Context(), req.GetTopics())
		if last == nil || !sameMetadata(last, m) {
			if err := stream.Send(m); err != nil {
				return err
			}
			last = m
		}
		server.Pause(stream.Context(), watchPause(m))
		select {
		case <-changed:
		case <-stream.Context().Done():
			return toStatus(stream.Context().Err())
		case <-s.stopping.Done():
			return toStatus(errShuttingDown)
		}
	}
}

// watchPause spaces the reads of a watch by their size: a second for 100,000 partitions.
func watchPause(m *pb.Metadata) (pause time.Duration) {
	for _, t := range m.Topics {
		pause += time.Duration(len(t.Partitions)) * 10 * time.Microsecond
	}
	return pause.Truncate(time.Millisecond)
}

// sameMetadata compares all but the version, which also counts changes that clients do not see.
func sameMetadata(a, b *pb.Metadata) bool {
	version := b.Version
	b.Version = a.Version
	same := proto.Equal(a, b)
	b.Version = version
	return same
}

func (s *clusterService) Status(ctx context.Context, req *pb.StatusRequest) (*pb.StatusResponse, error) {
	if req.GetConcerns() {
		if brokerOf(ctx).AuthorizedOperations(api.ResourceCluster, api.ClusterName)&(1<<api.OpDescribe) == 0 {
			// The status decides about such a caller. Others are spared its wait for unresponsive brokers.
			if _, err := brokerOf(ctx).Status(ctx); err != nil {
				return nil, toStatus(err)
			}
		}
		resp := &pb.StatusResponse{}
		for _, c := range overview.Concerns(ctx, brokerOf(ctx)) {
			what := strings.ToValidUTF8(c.What, "?") // Kafka clients can give a group any name
			resp.Concerns = append(resp.Concerns, &pb.Concern{What: what, Advice: c.Next, Urgent: c.Urgent})
		}
		return resp, nil
	}
	st, err := brokerOf(ctx).Status(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.StatusResponse{
		ClusterId: st.ClusterID, ControllerId: int32(st.Controller), BrokerId: int32(st.Self), Version: st.Version,
		Topics: int32(st.Topics), Partitions: int32(st.Partitions), FeatureLevel: int32(st.Level),
		InternalTopics: int32(st.InternalTopics), TenantTopics: int32(st.TenantTopics),
		UnlistedPartitions: int32(st.UnlistedPartitions),
		FeatureLevelHeldBy: toIDs(st.HeldBy), Warnings: st.Warnings,
	}
	for _, b := range st.Brokers {
		resp.Brokers = append(resp.Brokers, &pb.BrokerStatus{
			BrokerId: int32(b.ID), GrpcAddress: b.GRPCAddr, PeerAddress: b.PeerAddr, GossipAddress: b.GossipAddr,
			Rack: b.Rack, Version: b.Version, State: pb.BrokerState(b.State), Replicas: int32(b.Replicas),
			Leaders: int32(b.Leaders), Load: toBrokerLoad(b.Load),
			Controller: b.Controller, MetadataVoter: b.MetadataVoter, KafkaListeners: toKafkaListeners(b.KafkaAddrs),
		})
	}
	for _, p := range st.Problems {
		resp.Problems = append(resp.Problems,
			&pb.PartitionProblem{Topic: p.Topic, Partition: p.Partition, Problem: p.Problem})
	}
	return resp, nil
}

func (s *clusterService) Decommission(
	ctx context.Context, req *pb.DecommissionRequest,
) (*pb.DecommissionResponse, error) {
	n, err := brokerOf(ctx).Decommission(ctx, api.BrokerID(req.GetBrokerId()), req.GetDryRun())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DecommissionResponse{ReplicasToMove: int32(n)}, nil
}

func (s *clusterService) Recommission(
	ctx context.Context, req *pb.RecommissionRequest,
) (*pb.RecommissionResponse, error) {
	if err := brokerOf(ctx).Recommission(ctx, api.BrokerID(req.GetBrokerId())); err != nil {
		return nil, toStatus(err)
	}
	return &pb.RecommissionResponse{}, nil
}

func (s *clusterService) Rebalance(ctx context.Context, req *pb.RebalanceRequest) (*pb.RebalanceResponse, error) {
	plan, err := brokerOf(ctx).Rebalance(ctx, req.GetDryRun())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.RebalanceResponse{LeaderTransfers: int32(plan.LeaderTransfers)}
	for _, m := range plan.Moves {
		resp.Moves = append(resp.Moves, &pb.ReplicaMove{
			Topic: m.Topic, Partition: m.Partition, FromBroker: int32(m.From), ToBroker: int32(m.To),
		})
	}
	return resp, nil
}

func toKafkaListeners(addrs []api.KafkaAddr) []*pb.KafkaListener {
	var out []*pb.KafkaListener
	for _, a := range addrs {
		out = append(out, &pb.KafkaListener{Name: a.Listener, Address: a.Addr})
	}
	return out
}

func (s *clusterService) ListClients(ctx context.Context, _ *pb.ListClientsRequest) (*pb.ListClientsResponse, error) {
	l, err := brokerOf(ctx).ListClients(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListClientsResponse{OmittedConnections: int32(l.Omitted)}
	for _, id := range l.Missing {
		resp.MissingBrokers = append(resp.MissingBrokers, int32(id))
	}
	for _, c := range l.Clients {
		resp.Clients = append(resp.Clients, &pb.ClientGroup{
			BrokerId: int32(c.Broker), Listener: c.Listener, Host: c.Host, ClientId: c.ClientID, SoftwareName: c.Software,
			SoftwareVersion: c.SoftwareVersion,
			Connections:     int32(c.Connections), SinceMs: c.SinceMs,
		})
	}
	return resp, nil
}

var historySubjects = map[pb.HistorySubject]api.ResourceType{
	pb.HistorySubject_HISTORY_SUBJECT_BROKERS: api.ResourceCluster,
	pb.HistorySubject_HISTORY_SUBJECT_TOPICS:  api.ResourceTopic,
	pb.HistorySubject_HISTORY_SUBJECT_GROUPS:  api.ResourceGroup,
}

func (s *clusterService) GetHistory(ctx context.Context, req *pb.GetHistoryRequest) (*pb.GetHistoryResponse, error) {
	subject, ok := historySubjects[req.GetSubject()]
	if !ok || req.GetPoints() < 1 || req.GetPoints() > api.HistoryPoints {
		return nil, toStatus(api.Errorf(api.CodeInvalidRequest, "a history request needs a subject and 1 to %d points",
			api.HistoryPoints))
	}
	list, err := brokerOf(ctx).History(ctx,
		api.HistoryRequest{Type: subject, Name: req.GetName(), Points: int(req.GetPoints())})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.GetHistoryResponse{}
	for _, h := range list {
		resp.Series = append(resp.Series, &pb.Series{BrokerId: int32(h.Broker), Name: h.Name, Topic: h.Topic,
			Measure: string(h.Measure), Points: h.Points})
	}
	return resp, nil
}

func (s *clusterService) Diagnose(ctx context.Context, req *pb.DiagnoseRequest) (*pb.DiagnoseResponse, error) {
	files, err := brokerOf(ctx).Diagnose(ctx, api.DiagnoseRequest{
		Broker: api.BrokerID(req.GetBrokerId()), Profile: time.Duration(req.GetProfileMs()) * time.Millisecond,
	})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DiagnoseResponse{}
	for _, f := range files {
		resp.Files = append(resp.Files, &pb.DiagnosticFile{Name: f.Name, Content: f.Content})
	}
	return resp, nil
}

func toBrokerLoad(l *api.BrokerLoad) *pb.BrokerLoad {
	if l == nil {
		return nil
	}
	return &pb.BrokerLoad{BytesInPerSecond: l.BytesIn, BytesOutPerSecond: l.BytesOut, DiskUsedBytes: l.DiskUsed,
		DiskCapacityBytes: l.DiskCapacity}
}

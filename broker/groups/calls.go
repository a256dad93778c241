package groups

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
)

// methodAdmin is what brokers ask one another about groups.
var methodAdmin = calls.Method[adminRequest, adminReply]{Number: peercall.GroupsAdmin, Request: adminRequestFields,
	Response: adminReplyFields}

func adminRequestFields(f *calls.Fields, r *adminRequest) {
	calls.String(f, &r.Op)
	calls.String(f, &r.Group)
	calls.List(f, &r.Offsets, commitFields)
	calls.String(f, &r.Member)
}

func adminReplyFields(f *calls.Fields, r *adminReply) {
	calls.List(f, &r.Groups, summaryFields)
	calls.List(f, &r.Partitions, calls.Int)
	calls.Part(f, &r.Description, descriptionFields)
	calls.List(f, &r.Subscribed, calls.String)
	calls.List(f, &r.Sessions, sessionFields)
}

func sessionFields(f *calls.Fields, s *session) {
	calls.String(f, &s.MemberID)
	calls.Int(f, &s.Silent)
	calls.Int(f, &s.Left)
}

func summaryFields(f *calls.Fields, g *api.GroupSummary) {
	calls.String(f, &g.Group)
	calls.String(f, &g.State)
	calls.String(f, &g.ProtocolType)
	calls.Int(f, &g.Members)
	calls.Int(f, &g.Coordinator)
	calls.String(f, &g.Type)
}

func descriptionFields(f *calls.Fields, g *api.GroupDescription) {
	calls.String(f, &g.Group)
	calls.String(f, &g.State)
	calls.String(f, &g.ProtocolType)
	calls.String(f, &g.Protocol)
	calls.Int(f, &g.Generation)
	calls.String(f, &g.Leader)
	calls.Part(f, &g.Coordinator, calls.Endpoint)
	calls.List(f, &g.Members, memberFields)
	calls.List(f, &g.Offsets, offsetFields)
	calls.String(f, &g.Type)
	calls.Int(f, &g.TargetEpoch)
}

func memberFields(f *calls.Fields, m *api.GroupMember) {
	calls.String(f, &m.MemberID)
	calls.String(f, &m.InstanceID)
	calls.String(f, &m.ClientID)
	calls.String(f, &m.ClientHost)
	calls.Int(f, &m.SessionTimeout)
	calls.List(f, &m.Topics, calls.String)
	calls.List(f, &m.Assigned, calls.TopicPartition)
	calls.Bytes(f, &m.Metadata)
	calls.Bytes(f, &m.Assignment)
	calls.Bool(f, &m.Classic)
	calls.Int(f, &m.Epoch)
	calls.String(f, &m.Rack)
	calls.String(f, &m.Regex)
	calls.List(f, &m.Target, calls.TopicPartition)
	calls.Time(f, &m.Since)
}

func offsetFields(f *calls.Fields, o *api.GroupOffset) {
	calls.Part(f, &o.OffsetCommit, commitFields)
	calls.Int(f, &o.LogStart)
	calls.Int(f, &o.HighWatermark)
	calls.Int(f, &o.Lag)
	calls.String(f, &o.MemberID)
	calls.Int(f, &o.LagTime)
	calls.Int(f, &o.SeenTime)
	calls.Int(f, &o.GrowthTime)
}

func commitFields(f *calls.Fields, o *api.OffsetCommit) {
	calls.TopicPartition(f, &o.TopicPartition)
	calls.Int(f, &o.Offset)
	calls.Int(f, &o.LeaderEpoch)
	calls.String(f, &o.Metadata)
	calls.Int(f, &o.CommitTime)
	calls.Uint(f, &o.PartitionID)
	calls.Bool(f, &o.Younger)
	calls.Bool(f, &o.Unstable)
}

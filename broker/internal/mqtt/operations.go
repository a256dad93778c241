package mqtt

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Operations is what the broker implements behind its interceptors.
type Operations interface {
	ConnectMQTT(context.Context, ConnectRequest) (Session, error)
	// AdmitMQTT returns its argument. The call exists for the interceptors.
	AdmitMQTT(context.Context, Traffic) (Traffic, error)
	ListMQTTSessions(context.Context, ListRequest) (SessionPage, error)
	DeleteMQTTSessions(context.Context, DeleteRequest) ([]string, error)
	DescribeMQTTSession(ctx context.Context, clientID string) (SessionDetails, error)
	ListMQTTRetained(context.Context, RetainedRequest) (RetainedPage, error)
	DeleteMQTTRetained(context.Context, DeleteRetainedRequest) (deleted bool, _ error)
}

// Each tenant has sessions and topics of its own, so no name is translated.
var (
	OpConnectMQTT = ops.Declare(Operations.ConnectMQTT, &ops.Op{Name: "ConnectMQTT",
		Resource: api.ResourceMQTTTopic, Permission: api.OpRead, Authorize: authorizeConnect,
		Tenant: ops.InContext, Audit: auditConnect})
	OpPublishMQTT = ops.Declare(Operations.AdmitMQTT, &ops.Op{Name: "PublishMQTT",
		Resource: api.ResourceMQTTTopic, Permission: api.OpWrite, Authorize: authorizePublish,
		Tenant: ops.InContext, Quota: ops.ProduceBytes, Routed: routed})
	// OpDeliverMQTT only counts: the session has checked each message.
	OpDeliverMQTT = ops.Declare(Operations.AdmitMQTT, &ops.Op{Name: "DeliverMQTT",
		Check: ops.Public, Tenant: ops.InContext, Quota: ops.FetchBytes, Routed: routed})

	OpListMQTTSessions = ops.Declare(Operations.ListMQTTSessions, &ops.Op{Name: "ListMQTTSessions",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.InContext})
	OpDeleteMQTTSessions = ops.Declare(Operations.DeleteMQTTSessions, &ops.Op{Name: "DeleteMQTTSessions",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.InContext, Audited: true, Audit: auditDelete})
	OpDescribeMQTTSession = ops.Declare(Operations.DescribeMQTTSession, &ops.Op{Name: "DescribeMQTTSession",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.InContext})

	OpListMQTTRetained = ops.Declare(Operations.ListMQTTRetained, &ops.Op{Name: "ListMQTTRetained",
		Resource: api.ResourceMQTTTopic, Permission: api.OpRead, Authorize: authorizeListRetained,
		Tenant: ops.InContext, Quota: ops.FetchBytes})
	OpDeleteMQTTRetained = ops.Declare(Operations.DeleteMQTTRetained, &ops.Op{Name: "DeleteMQTTRetained",
		Resource: api.ResourceMQTTTopic, Permission: api.OpWrite, Authorize: authorizeDeleteRetained,
		Tenant: ops.InContext, Quota: ops.ProduceBytes, Audited: true, Audit: auditDeleteRetained})
)

func routed(c *ops.Call) (messages, bytes int) {
	t := c.Arg.(*Traffic)
	return t.Messages, t.Bytes
}

// Traffic describes a publication, or deliveries, which have no topic.
type Traffic struct {
	Topic           string
	Messages, Bytes int
}

// QuotaBytes is what the traffic is charged.
func (t *Traffic) QuotaBytes() int { return t.Bytes }

// Connect opens a session for b's caller. ctx bounds only the call.
func Connect(ctx context.Context, b api.Broker, req ConnectRequest) (Session, error) {
	s, err := ops.Invoke(ctx, b, OpConnectMQTT, Operations.ConnectMQTT, req)
	if err != nil {
		return nil, err
	}
	return &intercepted{s, b}, nil
}

// intercepted passes a session's messages through the caller's interceptors.
type intercepted struct {
	Session
	broker api.Broker
}

func (s *intercepted) Publish(m *Message, packetID uint16, done func(error)) {
	t := Traffic{m.Topic, 1, m.Size()}
	_, err := ops.Invoke(context.Background(), s.broker, OpPublishMQTT, Operations.AdmitMQTT, t)
	if err != nil {
		done(err)
		return
	}
	s.Session.Publish(m, packetID, done)
}

func (s *intercepted) Next(ctx context.Context) ([]Delivery, error) {
	out, err := s.Session.Next(ctx)
	var t Traffic
	for _, d := range out {
		if d.Message != nil {
			t.Messages, t.Bytes = t.Messages+1, t.Bytes+d.Message.Size()
		}
	}
	if t.Bytes > 0 {
		if _, err := ops.Invoke(ctx, s.broker, OpDeliverMQTT, Operations.AdmitMQTT, t); err != nil {
			return nil, err
		}
	}
	return out, err
}

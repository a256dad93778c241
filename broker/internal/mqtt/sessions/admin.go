package sessions

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

type listRequest struct {
	tenant tenancy.Key
	mqtt.ListRequest
}

type deleteRequest struct {
	tenant tenancy.Key
	mqtt.DeleteRequest
}

// These calls need feature.MQTTOrder.
var (
	methodList = calls.Method[listRequest, mqtt.SessionPage]{Number: peercall.MQTTList,
		Request: func(f *calls.Fields, r *listRequest) {
			calls.String(f, &r.tenant)
			calls.String(f, &r.Prefix)
			calls.String(f, &r.After)
			calls.Int(f, &r.OfflineMs)
		},
		Response: func(f *calls.Fields, p *mqtt.SessionPage) {
			calls.List(f, &p.Sessions, sessionInfo)
			calls.String(f, &p.Next)
		}}
	methodDelete = calls.Method[deleteRequest, []string]{Number: peercall.MQTTDelete,
		Response: calls.ListOf(calls.String[string]),
		Request: func(f *calls.Fields, r *deleteRequest) {
			calls.String(f, &r.tenant)
			calls.List(f, &r.ClientIDs, calls.String)
			calls.Int(f, &r.OfflineMs)
		}}
)

func sessionInfo(f *calls.Fields, v *mqtt.SessionInfo) {
	calls.String(f, &v.ClientID)
	calls.String(f, &v.User)
	calls.Bool(f, &v.Connected)
	calls.Int(f, &v.DisconnectedMs)
	calls.Uint(f, &v.Expiry)
	calls.Int(f, &v.Subscriptions)
	calls.Int(f, &v.Unacknowledged)
	calls.Int(f, &v.Bytes)
}

// administer makes a call that needs feature.MQTTOrder. If no MQTT client has ever connected, the result is empty.
func administer[Req, Resp any](
	ctx context.Context, s *Service, m calls.Method[Req, Resp], req Req,
) (none Resp, _ error) {
	cluster, err := s.Route.UpToDate(ctx)
	if err != nil {
		return none, err
	}
	if t := cluster.Topic(mqtt.StateTopic); t == nil || !t.Internal {
		return none, nil
	}
	if cluster.Level < feature.MQTTOrder {
		return none, api.Errorf(api.CodeInvalidRequest,
			"the administration of MQTT sessions needs feature level %d and the cluster has %d: upgrade all brokers first",
			feature.MQTTOrder, cluster.Level)
	}
	resp, err := query(ctx, s, m, req)
	if err != nil {
		return none, api.Errorf(api.CodeCoordinatorNotAvailable, "%w", err)
	}
	return resp, nil
}

func checkSelection(offlineMs int64, clientIDs ...string) error {
	if offlineMs < 0 {
		return api.Errorf(api.CodeInvalidRequest, "the time without a connection must not be negative")
	}
	if len(clientIDs) > mqtt.SessionsPerCall {
		return api.Errorf(api.CodeInvalidRequest, "a request may name at most %d client IDs", mqtt.SessionsPerCall)
	}
	for _, id := range clientIDs {
		if len(id) > mqtt.MaxClientID {
			return api.Errorf(api.CodeInvalidRequest, "a client ID has at most %d bytes", mqtt.MaxClientID)
		}
	}
	return nil
}

// ListMQTTSessions implements mqtt.Operations.
func (s *Service) ListMQTTSessions(ctx context.Context, req mqtt.ListRequest) (mqtt.SessionPage, error) {
	if err := checkSelection(req.OfflineMs, req.Prefix, req.After); err != nil {
		return mqtt.SessionPage{}, err
	}
	return administer(ctx, s, methodList, listRequest{tenancy.FromContext(ctx), req})
}

// DeleteMQTTSessions implements mqtt.Operations.
func (s *Service) DeleteMQTTSessions(ctx context.Context, req mqtt.DeleteRequest) ([]string, error) {
	if err := checkSelection(req.OfflineMs, req.ClientIDs...); err != nil {
		return nil, err
	}
	return administer(ctx, s, methodDelete, deleteRequest{tenancy.FromContext(ctx), req})
}

func (c *coordinator) idleFor(ms int64) state.Idle {
	return state.Idle{Required: ms > 0, SinceMs: c.Now().UnixMilli() - ms}
}

func (c *coordinator) onList(ctx context.Context, req listRequest) (page mqtt.SessionPage, _ error) {
	if err := c.confirm(ctx); err != nil {
		return page, err
	}
	idle := c.idleFor(req.OfflineMs)
	err := c.read(func(s *state.State) { page = s.List(req.tenant, req.Prefix, req.After, idle) })
	return page, err
}

func (c *coordinator) onDelete(ctx context.Context, req deleteRequest) (deleted []string, _ error) {
	var b state.Batch
	for _, id := range req.ClientIDs {
		change := &state.Delete{Client: state.Key{Tenant: req.tenant, Name: id}, Idle: c.idleFor(req.OfflineMs)}
		b.Commands = append(b.Commands, state.Command{Change: change})
	}
	outcomes, err := c.replicate(ctx, &b)
	for i, outcome := range outcomes {
		if outcome == state.Present {
			deleted = append(deleted, req.ClientIDs[i])
		}
	}
	return deleted, err
}

// Usage returns the figures for the metrics.
func (s *Service) Usage() mqtt.Usage {
	u := mqtt.Usage{Refusals: s.refusals.Load(), Bridged: s.Bridge.Usage()}
	if c, err := s.coordinator(); err == nil {
		cluster := s.Route.Metadata.Latest()
		exists := func(k tenancy.Key) bool { return k == tenancy.Default || cluster.Tenant(k) != nil }
		c.read(func(s *state.State) { u.State = s.Usage(exists) })
	}
	return u
}

// Pools returns the memory that the sessions at this broker share.
func (s *Service) Pools() []pool.Usage {
	return []pool.Usage{{Name: "mqtt_subscriptions", Used: s.hubs.Subscribed(), Limit: s.hubs.SubscriptionBytes},
		s.storedUsage(), {Name: "mqtt_named_reads", Used: s.hubs.NamedReads(), Limit: s.hubs.SubscriptionBytes},
		s.journalUsage(), {Name: "mqtt_queues", Used: s.hubs.Queued(), Limit: s.hubs.BudgetBytes}}
}

package pulsar

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Operations is what the broker implements behind its interceptors.
type Operations interface {
	SubscribePulsar(context.Context, SubscribeRequest) (Consumer, error)
	// ConsumePulsar returns the traffic of its argument. The call exists for the interceptors.
	ConsumePulsar(context.Context, Use) (Traffic, error)
	ProducePulsar(context.Context, api.TopicPartition) (Leader, error)
	AlterPulsarSubscription(context.Context, AlterRequest) (struct{}, error)
	DescribePulsarTopic(context.Context, api.TopicPartition) (Stats, error)
	PeekPulsar(context.Context, PeekRequest) (Found, error)
	// ExpectPulsarTopic notes for a while that a client may be about to use a missing topic. It returns false if it
	// cannot. FindExpectedPulsarTopic reports whether any broker has such a note.
	ExpectPulsarTopic(context.Context, api.TopicPartition) (bool, error)
	FindExpectedPulsarTopic(context.Context, api.TopicPartition) (bool, error)
}

// A durable subscription also needs the permission to read the group of its name. Results are not translated, because
// subscriptions are stored and listed without the tenant's prefix.
var (
	OpSubscribePulsar = ops.Declare(Operations.SubscribePulsar, &ops.Op{Name: "SubscribePulsar",
		Resource: api.ResourceTopic, Permission: api.OpRead, Tenant: ops.InArg,
		Also: func(g ops.Guard) error { return g.Subscription(api.OpRead, g.Arg.(*SubscribeRequest).Group()) }})
	OpConsumePulsar = ops.Declare(Operations.ConsumePulsar, &ops.Op{Name: "ConsumePulsar",
		Resource: api.ResourceTopic, Permission: api.OpRead, Tenant: ops.InArg,
		Also:  func(g ops.Guard) error { return g.Subscription(api.OpRead, g.Arg.(*Use).Group()) },
		Quota: ops.FetchBytes, Routed: func(c *ops.Call) (messages, bytes int) {
			t := c.Result.(*Traffic)
			return t.Messages, t.Bytes
		}})
	OpProducePulsar = ops.Declare(Operations.ProducePulsar, &ops.Op{Name: "ProducePulsar",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Tenant: ops.InArg})
	OpDescribePulsarTopic = ops.Declare(Operations.DescribePulsarTopic, &ops.Op{Name: "DescribePulsarTopic",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
	OpExpectPulsarTopic = ops.Declare(Operations.ExpectPulsarTopic, &ops.Op{Name: "ExpectPulsarTopic",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
	OpFindExpectedPulsarTopic = ops.Declare(Operations.FindExpectedPulsarTopic, &ops.Op{Name: "FindExpectedPulsarTopic",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
	OpPeekPulsar = ops.Declare(Operations.PeekPulsar, &ops.Op{Name: "PeekPulsar",
		Resource: api.ResourceTopic, Permission: api.OpRead, Tenant: ops.InArg, Quota: ops.FetchBytes})
	OpAlterPulsarSubscription = ops.Declare(Operations.AlterPulsarSubscription, &ops.Op{Name: "AlterPulsarSubscription",
		Resource: api.ResourceTopic, Permission: api.OpRead, Also: checkAlter, Tenant: ops.InArg,
		Audited: true, Audit: auditAlter})
)

func checkAlter(g ops.Guard) error {
	req := g.Arg.(*AlterRequest)
	if req.Action == Truncate {
		return g.Topic(api.OpDelete, req.Topic)
	}
	if req.Subscription == "" || req.Action == Compact { // concerns all subscriptions
		return g.Topic(api.OpAlter, req.Topic)
	}
	return g.Group(api.OpRead, req.Subscription)
}

func auditAlter(c *ops.Call) ops.Event {
	req := c.Arg.(*AlterRequest)
	return ops.Event{On: append(ops.OnPartitions(req.TopicPartition), ops.On("subscription", req.Subscription)...),
		Details: ops.Details{"action": req.Action, "position": req.To, "count": req.Count, "force": req.Force}}
}

// Translate implements tenancy.Translatable, also for the requests that embed a Ref.
func (r *Ref) Translate(t *tenancy.Translator) {
	t.Name(&r.Topic)
	t.Name(&r.Subscription)
}

// Use is a consumer's use of its subscription. A reader's has no subscription name.
type Use struct {
	Ref
	Traffic Traffic
}

// Traffic is the size of a delivery.
type Traffic struct{ Messages, Bytes int }

// QuotaBytes is what the traffic is charged.
func (t *Traffic) QuotaBytes() int { return t.Bytes }

// Subscribe attaches a consumer for b's caller. This broker must lead the partition. ctx bounds only the call.
func Subscribe(ctx context.Context, b api.Broker, req SubscribeRequest) (Consumer, error) {
	req.User = userOf(b)
	c, err := ops.Invoke(ctx, b, OpSubscribePulsar, Operations.SubscribePulsar, req)
	if err != nil {
		return nil, err
	}
	return &intercepted{c, b, Ref{req.TopicPartition, req.Group()}}, nil
}

func userOf(b api.Broker) User {
	if b, ok := b.(interface{ Caller() *api.Caller }); ok && b.Caller().Principal != api.Anonymous {
		return User(b.Caller().Principal.Name)
	}
	return ""
}

// Lead returns this broker's leadership of a partition that b's caller may write to.
func Lead(ctx context.Context, b api.Broker, tp api.TopicPartition) (Leader, error) {
	return ops.Invoke(ctx, b, OpProducePulsar, Operations.ProducePulsar, tp)
}

// Alter changes a subscription at its partition's leader.
func Alter(ctx context.Context, b api.Broker, req AlterRequest) error {
	req.User = userOf(b)
	_, err := ops.Invoke(ctx, b, OpAlterPulsarSubscription, Operations.AlterPulsarSubscription, req)
	return err
}

// Describe asks a partition's leader for its subscriptions.
func Describe(ctx context.Context, b api.Broker, tp api.TopicPartition) (Stats, error) {
	return ops.Invoke(ctx, b, OpDescribePulsarTopic, Operations.DescribePulsarTopic, tp)
}

// Peek asks a partition's leader for the ID of an unacknowledged entry. It returns Latest if there are too few.
func Peek(ctx context.Context, b api.Broker, req PeekRequest) (record.Offset, error) {
	req.User = userOf(b)
	at, err := ops.Invoke(ctx, b, OpPeekPulsar, Operations.PeekPulsar, req)
	return at.Entry, err
}

// intercepted applies the caller's current ACLs and quotas to a consumer.
type intercepted struct {
	Consumer
	broker api.Broker
	ref    Ref
}

func (c *intercepted) use(ctx context.Context, t Traffic) error {
	_, err := ops.Invoke(ctx, c.broker, OpConsumePulsar, Operations.ConsumePulsar, Use{c.ref, t})
	return err
}

func (c *intercepted) Next(ctx context.Context) (Delivery, error) {
	d, err := c.Consumer.Next(ctx)
	if len(d.Entries) == 0 {
		return d, err
	}
	t := Traffic{Bytes: d.Bytes}
	for i := range d.Entries {
		t.Messages += len(d.Entries[i].Records)
	}
	if err := c.use(ctx, t); err != nil {
		c.Close()
		return Delivery{}, err
	}
	return d, nil
}

func (c *intercepted) Ack(acks []Ack, cumulative bool, done func(error)) {
	if err := c.use(context.Background(), Traffic{}); err == nil {
		c.Consumer.Ack(acks, cumulative, done)
	} else if done != nil {
		done(err)
	}
}

func (c *intercepted) Seek(ctx context.Context, to Position) error {
	return c.alter(ctx, AlterRequest{Ref: c.ref, Action: Reset, To: to}, func() error { return c.Consumer.Seek(ctx, to) })
}

func (c *intercepted) Unsubscribe(ctx context.Context, force bool) error {
	return c.alter(ctx, AlterRequest{Ref: c.ref, Action: Delete, Force: force},
		func() error { return c.Consumer.Unsubscribe(ctx, force) })
}

// alter makes a change that req describes. That of a durable subscription is audited like one through the admin API.
func (c *intercepted) alter(ctx context.Context, req AlterRequest, change func() error) error {
	if c.ref.Subscription == "" {
		if err := c.use(ctx, Traffic{}); err != nil {
			return err
		}
		return change()
	}
	var own error // interceptors may replace ErrClosed
	_, err := ops.Invoke(ctx, c.broker, OpAlterPulsarSubscription,
		func(Operations, context.Context, AlterRequest) (struct{}, error) {
			own = change()
			return struct{}{}, own
		}, req)
	return cmp.Or(own, err)
}

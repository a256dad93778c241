package readers

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// AskedMax bounds the positions of a BlockersRequest and the tokens of a HoldersRequest.
const AskedMax = 256

// Tracer is what the broker implements for traces. Its methods change nothing, and need feature.MessageTraces.
type Tracer interface {
	// TraceMessage succeeds even if sources fail: their readers are then unknown, or in Trace.Unavailable.
	TraceMessage(context.Context, TraceRequest) (Trace, error)
	// ListBlockers returns the open transactions behind which a read_committed consumer waits.
	ListBlockers(context.Context, BlockersRequest) (Blockers, error)
	// ListHolders finds the AMQP, JMS and STOMP consumers that hold messages.
	ListHolders(context.Context, HoldersRequest) (Holders, error)
}

// A trace has the readers that the caller would find in a list.
var (
	OpTraceMessage = ops.Declare(Tracer.TraceMessage, &ops.Op{Name: "TraceMessage",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Hide: hideTrace, Tenant: ops.InArg | ops.InResult})
	OpListBlockers = ops.Declare(Tracer.ListBlockers, &ops.Op{Name: "ListBlockers",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Hide: hideBlockers, Tenant: ops.InArg | ops.InResult})
	OpListHolders = ops.Declare(Tracer.ListHolders, &ops.Op{Name: "ListHolders",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Hide: hideHolders, Tenant: ops.InArg | ops.InResult,
		Also: func(g ops.Guard) error { return g.Subscription(api.OpDescribe, g.Arg.(*HoldersRequest).Subscription) }})
)

// TraceRequest names a message.
type TraceRequest struct {
	api.TopicPartition
	Offset record.Offset
	// Reader is as ListRequest.Name.
	Reader string
}

// BlockersRequest has the next offset that a consumer reads in some partitions of a topic.
type BlockersRequest struct {
	Topic     string
	Positions map[int32]record.Offset
}

// Blockers is sorted by partition. It has the oldest open transaction of each partition in which the consumer has read
// all that precedes that transaction.
type Blockers struct{ Transactions []OpenTransaction }

// HoldersRequest has the tokens of locked messages, as BrowseMessages returns them.
type HoldersRequest struct {
	Topic, Subscription string
	Tokens              []api.MessageToken
}

// Holders has one element for each token. It is zero unless the message's consumer was found.
type Holders struct{ Of []Holder }

// TraceOf traces a message for b's caller.
func TraceOf(ctx context.Context, b api.Broker, req TraceRequest) (Trace, error) {
	trace, err := ops.Invoke(ctx, b, OpTraceMessage, Tracer.TraceMessage, req)
	for i := range trace.Readers {
		if r := &trace.Readers[i]; r.State == Waiting || r.State == Scheduled || r.State == Undetermined {
			e := Entry{Topic: req.Topic, Kind: r.Kind, Name: r.Name, Stops: r.Stops}
			r.Reason = strings.TrimSpace(r.Reason + " " + e.AdviceText(" "))
		}
	}
	return trace, err
}

// BlockersOf lists blocking transactions for b's caller.
func BlockersOf(ctx context.Context, b api.Broker, req BlockersRequest) ([]OpenTransaction, error) {
	found, err := ops.Invoke(ctx, b, OpListBlockers, Tracer.ListBlockers, req)
	return found.Transactions, err
}

// HoldersOf finds the holders of messages for b's caller.
func HoldersOf(ctx context.Context, b api.Broker, req HoldersRequest) ([]Holder, error) {
	found, err := ops.Invoke(ctx, b, OpListHolders, Tracer.ListHolders, req)
	return found.Of, err
}

// Target names the topic for ACLs.
func (r *TraceRequest) Target() string { return r.Topic }

// Target names the topic for ACLs.
func (r *BlockersRequest) Target() string { return r.Topic }

// Target names the topic for ACLs.
func (r *HoldersRequest) Target() string { return r.Topic }

// Translate implements tenancy.Translatable.
func (r *TraceRequest) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// Translate implements tenancy.Translatable.
func (r *BlockersRequest) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// Translate implements tenancy.Translatable.
func (r *HoldersRequest) Translate(t *tenancy.Translator) {
	t.Name(&r.Topic)
	if r.Subscription != "" {
		t.Name(&r.Subscription)
	}
}

// Translate implements tenancy.Translatable.
func (tr *Trace) Translate(t *tenancy.Translator) {
	if tr.Transaction != nil {
		tr.Transaction = new(*tr.Transaction)
		t.Reference(&tr.Transaction.ID)
	}
	tenancy.TranslateEach(t, &tr.Readers, func(p *Progress) {
		p.Kind.translateName(t, &p.Name)
		t.Text(&p.Reason)
		t.Text(&p.Holder.User)
		if p.DeadLetter != nil {
			p.DeadLetter = new(*p.DeadLetter)
			t.Reference(&p.DeadLetter.Topic)
		}
	})
	tenancy.TranslateEach(t, &tr.Unavailable, func(u *Unavailable) { t.Err(&u.Err) })
}

// Translate implements tenancy.Translatable.
func (b *Blockers) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &b.Transactions, func(open *OpenTransaction) { t.Reference(&open.ID) })
}

// Translate implements tenancy.Translatable.
func (h *Holders) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &h.Of, func(one *Holder) { t.Text(&one.User) })
}

func hideTrace(g ops.Guard) {
	trace, topic := g.Result.(*Trace), g.Arg.(*TraceRequest).Topic
	if trace.Transaction != nil {
		hideTransactionID(g, trace.Transaction)
	}
	trace.Readers = slices.DeleteFunc(trace.Readers, func(p Progress) bool { return !p.Kind.visible(g, topic, p.Name) })
	for i := range trace.Readers {
		p := &trace.Readers[i]
		hideConnection(g, topic, &p.Holder)
		switch dead := p.DeadLetter; {
		case dead == nil:
		case !g.May(api.OpDescribe, api.ResourceTopic, dead.Topic):
			p.DeadLetter = nil
		case !g.May(api.OpRead, api.ResourceTopic, dead.Topic): // the cause is a header of the dead letter
			dead.Cause = ""
		}
	}
}

func hideBlockers(g ops.Guard) {
	list := g.Result.(*Blockers).Transactions
	for i := range list {
		hideTransactionID(g, &list[i])
	}
}

func hideHolders(g ops.Guard) {
	list := g.Result.(*Holders).Of
	for i := range list {
		hideConnection(g, g.Arg.(*HoldersRequest).Topic, &list[i])
	}
}

func hideTransactionID(g ops.Guard, t *OpenTransaction) {
	if g.Foreign(t.ID) || !g.May(api.OpDescribe, api.ResourceTransactionalID, t.ID) {
		t.ID = ""
	}
}

// hideConnection shows other clients' connections only to callers who may list them.
func hideConnection(g ops.Guard, topic string, h *Holder) {
	if g.Foreign(topic) || !g.MayOnCluster(api.OpDescribe) {
		h.User, h.Address = "", ""
	}
}

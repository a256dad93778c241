package readers

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Operations is what the broker implements behind its interceptors. All but DescribeInputs, ListQueueRefs,
// MeasureQueues, ListStops and ListConcerns need feature.Readers.
type Operations interface {
	// ListReaders sorts by kind and name. It succeeds even if sources fail: see List.Unavailable.
	ListReaders(context.Context, ListRequest) (List, error)
	// AlterReader returns the moves of a reset. The error has api.CodeUnknownGroup if there is no such reader.
	AlterReader(context.Context, AlterRequest) (Altered, error)
	// ReaderHistory returns the points that the brokers have of a reader, and makes them sample it for the next hour. It
	// returns no points for a reader that has never existed.
	ReaderHistory(context.Context, HistoryRequest) (History, error)
	// FindReaders lists the selected queues and subscriptions with the ListMax largest backlogs, and as many Kinesis
	// consumers and MQTT sessions, in no order. Find adds the consumer groups.
	FindReaders(context.Context, FindRequest) (Directory, error)
	// DescribeInputs reads only the local metadata.
	DescribeInputs(context.Context, InputsRequest) (Inputs, error)
	// ListQueueRefs is api.Queues.ListQueues without the settings, which take long to read for 100,000 subscriptions.
	ListQueueRefs(context.Context, QueuesRequest) (QueueRefs, error)
	// MeasureQueues returns a value for each queue of the request. It makes one call to each leader. A value is Unknown
	// if a leader does not answer, as one of an older release does not, or if the caller may not describe the queue.
	MeasureQueues(context.Context, FiguresRequest) ([]int64, error)
	// ListStops returns an entry without a backlog for each queue or subscription whose topic exists. It reads only the
	// local metadata.
	ListStops(context.Context, StopsRequest) (Directory, error)
	// ListConcerns may return a result that is some seconds old.
	ListConcerns(context.Context, ConcernsRequest) (Concerns, error)
}

// The permissions of each kind are in kinds.go.
var (
	OpListReaders = ops.Declare(Operations.ListReaders, &ops.Op{Name: "ListReaders",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Hide: hideReaders, Tenant: ops.InArg | ops.InResult})
	OpAlterReader = ops.Declare(Operations.AlterReader, &ops.Op{Name: "AlterReader",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Also: checkAlter, Tenant: ops.InArg,
		Audited: true, Audit: auditAlter})
)

// ListRequest selects readers of a topic.
type ListRequest struct {
	Topic string
	// Name, unless it is empty, selects the readers with that name, with or without the prefix of the topic's tenant.
	Name string
}

// AlterRequest changes one reader.
type AlterRequest struct {
	Topic  string
	Kind   Kind
	Name   string
	Action Action
	// To belongs to Reset. It is the earliest or the latest position, or a timestamp.
	To api.Position
	// DryRun changes nothing. Except for Reset, it checks only the ACLs, and that the reader supports the action.
	DryRun bool
}

// Altered is the result of an AlterRequest.
type Altered struct{ Moves []Move }

// Of lists the readers of a topic for b's caller.
func Of(ctx context.Context, b api.Broker, req ListRequest) (List, error) {
	return ops.Invoke(ctx, b, OpListReaders, Operations.ListReaders, req)
}

// Alter changes a reader for b's caller.
func Alter(ctx context.Context, b api.Broker, req AlterRequest) (Altered, error) {
	return ops.Invoke(ctx, b, OpAlterReader, Operations.AlterReader, req)
}

// Target names the topic for ACLs.
func (r *ListRequest) Target() string { return r.Topic }

// Target names the topic for ACLs.
func (r *AlterRequest) Target() string { return r.Topic }

// Translate implements tenancy.Translatable.
func (r *ListRequest) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// Translate implements tenancy.Translatable.
func (r *AlterRequest) Translate(t *tenancy.Translator) {
	t.Name(&r.Topic)
	r.Kind.translateName(t, &r.Name)
}

// Translate implements tenancy.Translatable.
func (l *List) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &l.Readers, func(r *Reader) {
		r.Kind.translateName(t, &r.Name)
		t.Reference(&r.DeadLetter)
	})
	tenancy.TranslateEach(t, &l.Unavailable, func(u *Unavailable) { t.Err(&u.Err) })
}

func (k Kind) translateName(t *tenancy.Translator, name *string) {
	if kinds[k].naming != ownName {
		t.Name(name)
	}
}

// resource returns the name of the resource that a permission is about.
func (p permission) resource(topic, reader string) string {
	switch p.on {
	case api.ResourceGroup:
		return reader
	case api.ResourceCluster:
		return api.ClusterName
	}
	return topic
}

func hideReaders(g ops.Guard) {
	list, topic := g.Result.(*List), g.Arg.(*ListRequest).Topic
	list.Readers = slices.DeleteFunc(list.Readers, func(r Reader) bool { return !r.Kind.visible(g, topic, r.Name) })
	for i := range list.Readers {
		if r := &list.Readers[i]; r.DeadLetter != "" && !g.May(api.OpDescribe, api.ResourceTopic, r.DeadLetter) {
			r.DeadLetter = ""
		}
	}
}

// visible reports whether a caller who may describe a topic may see one of its readers.
func (k Kind) visible(g ops.Guard, topic, name string) bool {
	see := kinds[k].see
	if see.on == api.ResourceCluster && g.Foreign(topic) {
		return false
	}
	return g.May(see.op, see.on, see.resource(topic, name))
}

// checkAlter goes by the kind that the request states. The implementation makes sure that the reader has that kind.
func checkAlter(g ops.Guard) error {
	req := g.Arg.(*AlterRequest)
	kind, known := kinds[req.Kind]
	if !known {
		return UnknownKind(req.Kind)
	}
	for _, p := range append([]permission{kind.see}, kind.actions[req.Action]...) {
		if p.on == api.ResourceCluster && g.Foreign(req.Topic) {
			return g.RefuseOutside()
		}
		if err := p.check(g, req); err != nil {
			return err
		}
	}
	return nil
}

func (p permission) check(g ops.Guard, req *AlterRequest) error {
	if p.on == api.ResourceGroup && req.Kind.Family() == Subscription {
		return g.Subscription(p.op, req.Name)
	}
	return g.Check(p.op, p.on, p.resource(req.Topic, req.Name))
}

// UnknownKind is the error for a request with a kind that this release does not have.
func UnknownKind(k Kind) error {
	return api.Errorf(api.CodeInvalidRequest, "there is no kind of reader %.64q", k)
}

func auditAlter(c *ops.Call) ops.Event {
	req := c.Arg.(*AlterRequest)
	details := ops.Details{"kind": req.Kind, "action": req.Action}
	if req.Action == Reset {
		details["position"], details["timestamp"], details["dry_run"] = req.To.Kind, req.To.Timestamp, req.DryRun
	} else if req.DryRun {
		details["dry_run"] = true
	}
	return ops.Event{On: append(ops.On("topic", req.Topic), ops.On("reader", req.Name)...), Details: details}
}

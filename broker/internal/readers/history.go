package readers

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// OpReaderHistory needs the permissions that show the reader in its topic's list.
var OpReaderHistory = ops.Declare(Operations.ReaderHistory, &ops.Op{Name: "ReaderHistory",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Also: checkHistory, Tenant: ops.InArg})

// HistoryRequest asks for up to Points of the newest points of a reader.
type HistoryRequest struct {
	Topic  string
	Kind   Kind
	Name   string
	Points int
}

// History has one point for each api.HistoryStep, the newest last. All series have the same length. A point may be
// Unknown.
type History struct{ Backlog, AgeMs, AcksPerSecond []int64 }

// HistoryOf returns the history of a reader for b's caller.
func HistoryOf(ctx context.Context, b api.Broker, req HistoryRequest) (History, error) {
	return ops.Invoke(ctx, b, OpReaderHistory, Operations.ReaderHistory, req)
}

// Target names the topic for ACLs.
func (r *HistoryRequest) Target() string { return r.Topic }

// Translate implements tenancy.Translatable.
func (r *HistoryRequest) Translate(t *tenancy.Translator) {
	t.Name(&r.Topic)
	r.Kind.translateName(t, &r.Name)
}

func checkHistory(g ops.Guard) error {
	req := g.Arg.(*HistoryRequest)
	kind, known := kinds[req.Kind]
	if !known {
		return UnknownKind(req.Kind)
	}
	if kind.see.on == api.ResourceCluster && g.Foreign(req.Topic) {
		return g.RefuseOutside()
	}
	return g.Check(kind.see.op, kind.see.on, kind.see.resource(req.Topic, req.Name))
}

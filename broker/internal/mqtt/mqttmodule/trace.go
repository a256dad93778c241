package mqttmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// TraceMessage needs the record, because only its key tells which subscriptions match it.
func (m *Module) TraceMessage(ctx context.Context, q module.MessageQuery) error {
	if q.Record != nil {
		return m.service.Trace(ctx, q)
	}
	for _, r := range q.Readers {
		r.Set(readers.Undetermined, "Without the record, the broker cannot tell whether a subscription matched it.")
	}
	return nil
}

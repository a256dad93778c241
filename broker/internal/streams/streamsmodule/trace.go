package streamsmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// TraceMessage cannot tell, because Kinesis clients keep their own positions.
func (*Module) TraceMessage(_ context.Context, q module.MessageQuery) error {
	for _, r := range q.Readers {
		r.Set(readers.Undetermined, "A Kinesis application keeps its position itself, in its lease table.")
	}
	return nil
}

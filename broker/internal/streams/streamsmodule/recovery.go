package streamsmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile leaves the shards to the engine, which compares each table with its partitions once they serve again. A
// change that is pending has to finish first.
func (*Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) { return nil, nil }

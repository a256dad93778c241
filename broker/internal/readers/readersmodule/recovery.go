package readersmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile has nothing to adapt, because the module stores nothing.
func (*Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) { return nil, nil }

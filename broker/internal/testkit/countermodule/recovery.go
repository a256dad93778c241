package countermodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile has nothing to adapt, because the counter refers to no other state.
func (*Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) { return nil, nil }

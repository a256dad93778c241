package keysmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile has nothing to adapt, because each replica derives its key index from its own log.
func (*Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) { return nil, nil }

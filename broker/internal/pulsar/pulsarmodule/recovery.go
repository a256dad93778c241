package pulsarmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile has nothing to adapt. Cursors and the state of deduplication are in the same log as their messages.
func (*Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) { return nil, nil }

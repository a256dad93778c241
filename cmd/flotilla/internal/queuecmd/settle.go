package queuecmd

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// settlePrinted accepts the first messages, which were printed. It returns the others to the queue without counting
// their delivery, so that a failing output does not make them dead letters. Its error includes printErr.
func settlePrinted(ctx context.Context, messages []*client.Message, printed int, printErr error) error {
	ctx = context.WithoutCancel(ctx)
	var g errgroup.Group
	for i, m := range messages {
		g.Go(func() error {
			switch {
			case i >= printed:
				return m.Return(ctx)
			case cli.IsBrokenPipe(printErr): // the reader may not have got this far
				return m.Release(ctx, 0)
			}
			return m.Accept(ctx)
		})
	}
	return errors.Join(printErr, g.Wait())
}

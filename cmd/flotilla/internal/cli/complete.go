package cli

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

// completionTimeout is how long a shell may stand still after the Tab key.
const completionTimeout = time.Second

// NameLister asks a cluster for the names of one kind. args are the arguments that the command line has so far.
type NameLister func(ctx context.Context, c *client.Client, args []string) ([]string, error)

// CompleteNames returns the names that begin with prefix, from the cluster that cmd would use. A completion has no
// place for errors, so it returns nothing if the options are wrong or the cluster does not answer.
func (a *App) CompleteNames(cmd *cobra.Command, list NameLister, args []string, prefix string) []string {
	if err := a.Prepare(cmd); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	settings := a.Settings()
	settings.Timeout = completionTimeout * 3 / 2 // one broker gets a third of it, which leaves time for a second one
	c, err := settings.New(client.WithClientID(clientID), Quiet(), afterUnreachable(len(a.Brokers), cancel))
	if err != nil {
		return nil
	}
	defer func() { _ = c.Close() }()
	names, err := list(ctx, c, args)
	if err != nil {
		return nil
	}
	// Clients choose some names. With a tab or a newline, a name would forge a part of the answer to the shell.
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || Printable(name) != name
	})
	return slices.Compact(sorted(names))
}

// afterUnreachable makes a client call giveUp when n of its calls have found no broker.
func afterUnreachable(n int, giveUp func()) client.Option {
	var failures atomic.Int64
	count := func(ctx context.Context, method string, req, resp any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, resp, cc, opts...)
		if status.Code(err) == codes.Unavailable {
			failures.Add(1)
		}
		if failures.Load() >= int64(n) {
			giveUp()
		}
		return err
	}
	return client.WithDialOptions(grpc.WithChainUnaryInterceptor(count))
}

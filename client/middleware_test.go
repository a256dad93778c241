package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// TestMiddleware: how often a handler is tried, how much virtual time that takes, and what Work hears of it.
func TestMiddleware(t *testing.T) {
	failed := errors.New("failed")
	returns := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	hangs := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, c := range map[string]struct {
		handle func(context.Context) error
		lock   time.Duration
		want   string
	}{
		"succeeds":       {returns(nil), time.Hour, "1 in 0s: <nil>"},
		"fails":          {returns(failed), time.Hour, "3 in 3s: failed"},
		"rejects":        {returns(client.Reject(failed)), time.Hour, "1 in 0s: failed"},
		"says when":      {returns(client.RetryAfter(time.Hour, failed)), time.Hour, "1 in 0s: failed"},
		"loses its lock": {returns(failed), 2 * time.Second, "2 in 2s: failed"},
		"hangs":          {hangs, time.Hour, "3 in 3m3s: context deadline exceeded"},
		"panics":         {func(context.Context) error { panic("oh") }, time.Hour, "3 in 3s: the handler panicked: oh"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.lock)
			defer cancel()
			tries, began := 0, time.Now()
			err := client.Chain(func(ctx context.Context, _ *client.Message) error {
				tries++
				return c.handle(ctx)
			}, client.Retry(3, time.Second), client.Timeout(time.Minute), client.Recover())(ctx, &client.Message{})
			if got := fmt.Sprintf("%d in %v: %v", tries, time.Since(began), err); !strings.HasPrefix(got, c.want) {
				t.Errorf("a handler that %s: %s, not %s", name, got, c.want)
			}
		})
	}
}

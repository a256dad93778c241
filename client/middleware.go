package client

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"
)

// Middleware makes a Handler that does something around another one.
type Middleware func(Handler) Handler

// Chain wraps a handler in middleware, of which the first is the outermost. Here each of three tries has a minute:
//
//	q.Work(ctx, client.Chain(handle, client.Retry(3, time.Second), client.Timeout(time.Minute), client.Recover()))
func Chain(handle Handler, middleware ...Middleware) Handler {
	for _, wrap := range slices.Backward(middleware) {
		handle = wrap(handle)
	}
	return handle
}

// Retry calls a handler that fails up to so many times in all, with a pause that doubles. The worker keeps the message
// meanwhile, and all tries count as one delivery. The queue's backoff follows the last one. Errors made by Reject and
// RetryAfter are returned at once.
func Retry(tries int, pause time.Duration) Middleware {
	return func(next Handler) Handler {
		return func(ctx context.Context, m *Message) error {
			for try, wait := 1, pause; ; try, wait = try+1, 2*wait {
				err := next(ctx, m)
				if err == nil || try >= tries || errors.As(err, new(rejection)) || errors.As(err, new(retryAfter)) {
					return err
				}
				select {
				case <-time.After(wait):
				case <-ctx.Done():
				}
				if ctx.Err() != nil {
					return err
				}
			}
		}
	}
}

// Timeout ends the context of a handler after so long. Without it, a handler that waits for ever keeps its message.
func Timeout(d time.Duration) Middleware {
	return func(next Handler) Handler {
		return func(ctx context.Context, m *Message) error {
			ctx, cancel := context.WithTimeout(ctx, d)
			defer cancel()
			return next(ctx, m)
		}
	}
}

// Recover turns the panic of a handler into an error with the stack, so that one message does not end the program.
func Recover() Middleware {
	return func(next Handler) Handler {
		return func(ctx context.Context, m *Message) (err error) {
			defer func() {
				if p := recover(); p != nil {
					err = fmt.Errorf("the handler panicked: %v\n%s", p, debug.Stack())
				}
			}()
			return next(ctx, m)
		}
	}
}

package ops

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Interceptor sees every call before and after the broker. One value serves all callers at once.
type Interceptor interface {
	// Before runs in the order of the chain. An error refuses the call: later interceptors and the broker are skipped.
	Before(c *Call) error
	// After runs in reverse order, for each interceptor whose Before returned nil. A panic skips it. For AppendAsync it
	// runs on the goroutine that completes the append, and must not block.
	After(c *Call)
}

// interceptorsMax bounds the length of a chain.
const interceptorsMax = 8

// Chain puts interceptors in front of a broker, the outermost first. It skips those that are nil.
func Chain(access api.Access, interceptors ...Interceptor) api.Access {
	interceptors = slices.DeleteFunc(slices.Clone(interceptors), func(i Interceptor) bool { return i == nil })
	if len(interceptors) == 0 {
		return access
	}
	if len(interceptors) > interceptorsMax {
		panic("ops: a chain is longer than interceptorsMax")
	}
	return func(c api.Caller) api.Broker { return &chained{access(c), c, interceptors} }
}

// chained is the broker of one caller. It embeds nothing, so no method can bypass the interceptors.
type chained struct {
	broker       api.Broker
	caller       api.Caller
	interceptors []Interceptor
}

// Caller returns whose broker this is. The value must not be changed.
func (b *chained) Caller() *api.Caller { return &b.caller }

// Invoke calls a method of a capability T, which is an interface outside api.Broker. b comes from an api.Access. The
// call passes b's interceptors as op, and ends at the broker behind them. That broker, or one of its
// Implementations, must implement T.
//
//	moved, err := ops.Invoke(ctx, b, OpMove, Mover.Move, req)
func Invoke[T, A, R any](
	ctx context.Context, b api.Broker, op *Op, method func(T, context.Context, A) (R, error), arg A,
) (result R, err error) {
	switch b := b.(type) {
	case *chained:
		return call1(ctx, b, op, func(next api.Broker, ctx context.Context, arg A) (R, error) {
			return Invoke(ctx, next, op, method, arg)
		}, arg)
	case T:
		return method(b, ctx, arg)
	}
	if found, ok := Find[T](b); ok {
		return method(found, ctx, arg)
	}
	return result, api.Errorf(api.CodeInternal, "this broker does not implement %s", op.Name)
}

// before runs the interceptors, and reports whether the call goes on to the broker.
func (c *Call) before() bool {
	for ; c.at < len(c.chain.interceptors) && !c.answered; c.at++ {
		if c.Err = c.chain.interceptors[c.at].Before(c); c.Err != nil {
			c.spreadError()
			return false
		}
	}
	return !c.answered
}

func (c *Call) after() {
	for c.at > 0 {
		c.at--
		c.chain.interceptors[c.at].After(c)
		c.spreadError()
	}
}

// none stands for an argument or result that a method does not have.
type none struct{}

// frame is a Call with the values that it points to. Each operation pools its frames, so a call allocates nothing.
type frame[A, B, R any] struct {
	call   Call // not embedded, because each instance of frame would get wrappers of all its methods
	arg    A
	arg2   B
	result R
	// Only AppendAsync uses these: done is the caller's callback, and complete is the one that the broker gets.
	done, complete func(R, error)
}

func begin[A, B, R any](ctx context.Context, b *chained, op *Op, arg A, arg2 B) *frame[A, B, R] {
	f, ok := op.frames.Get().(*frame[A, B, R])
	if !ok {
		f = new(frame[A, B, R])
	}
	c := &f.call
	c.Op, c.Context, c.chain, c.frame = op, ctx, b, f
	c.Arg, c.Arg2, c.Result = &f.arg, &f.arg2, &f.result
	f.arg, f.arg2 = arg, arg2
	return f
}

func (f *frame[A, B, R]) clearResult() { f.result = *new(R) }

// finish runs the After methods and returns the frame to its pool.
func (f *frame[A, B, R]) finish() (R, error) {
	f.call.after()
	op, result, err, complete := f.call.Op, f.result, f.call.Err, f.complete
	*f = frame[A, B, R]{}
	f.complete = complete
	op.frames.Put(f)
	return result, err
}

// AppendAsync relies on the broker to call back exactly once: afterwards the callback belongs to another call.
func (b *chained) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	f := begin[api.AppendRequest, none, api.AppendResult](ctx, b, AppendAsync, req, none{})
	f.done = done
	if f.complete == nil {
		f.complete = func(result api.AppendResult, err error) {
			done := f.done
			f.result, f.call.Err = result, err
			done(f.finish())
		}
	}
	if f.call.before() {
		b.broker.AppendAsync(f.call.Context, f.arg, f.complete)
	} else {
		go f.complete(f.result, f.call.Err)
	}
}

// call2 passes a call with two arguments through the chain. The functions below adapt other signatures to it.
func call2[A, B, R any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A, B) (R, error), arg A, arg2 B,
) (R, error) {
	f := begin[A, B, R](ctx, b, op, arg, arg2)
	if f.call.before() {
		f.result, f.call.Err = method(b.broker, f.call.Context, f.arg, f.arg2)
	}
	return f.finish()
}

func call1[A, R any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A) (R, error), arg A,
) (R, error) {
	return call2(ctx, b, op,
		func(b api.Broker, ctx context.Context, arg A, _ none) (R, error) { return method(b, ctx, arg) }, arg, none{})
}

func call0[R any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context) (R, error),
) (R, error) {
	return call2(ctx, b, op,
		func(b api.Broker, ctx context.Context, _, _ none) (R, error) { return method(b, ctx) }, none{}, none{})
}

// do2, do1 and do0 are for methods that return only an error.
func do2[A, B any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A, B) error, arg A, arg2 B,
) error {
	_, err := call2(ctx, b, op, func(b api.Broker, ctx context.Context, arg A, arg2 B) (none, error) {
		return none{}, method(b, ctx, arg, arg2)
	}, arg, arg2)
	return err
}

func do1[A any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A) error, arg A,
) error {
	return do2(ctx, b, op,
		func(b api.Broker, ctx context.Context, arg A, _ none) error { return method(b, ctx, arg) }, arg, none{})
}

func do0(ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context) error) error {
	return do1(ctx, b, op, func(b api.Broker, ctx context.Context, _ none) error { return method(b, ctx) }, none{})
}

// get2, get1 and get0 are for methods that return no error. A refusal gives the zero value, but see spreadError.
func get2[A, B, R any](
	ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A, B) R, arg A, arg2 B,
) R {
	result, _ := call2(ctx, b, op, func(b api.Broker, ctx context.Context, arg A, arg2 B) (R, error) {
		return method(b, ctx, arg, arg2), nil
	}, arg, arg2)
	return result
}

func get1[A, R any](ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context, A) R, arg A) R {
	return get2(ctx, b, op,
		func(b api.Broker, ctx context.Context, arg A, _ none) R { return method(b, ctx, arg) }, arg, none{})
}

func get0[R any](ctx context.Context, b *chained, op *Op, method func(api.Broker, context.Context) R) R {
	return get1(ctx, b, op, func(b api.Broker, ctx context.Context, _ none) R { return method(b, ctx) }, none{})
}

// local1 and local0 are for methods that have neither a context nor an error.
func local1[A, R any](b *chained, op *Op, method func(api.Broker, A) R, arg A) R {
	return get1(context.Background(), b, op, func(b api.Broker, _ context.Context, arg A) R { return method(b, arg) }, arg)
}

func local0[R any](b *chained, op *Op, method func(api.Broker) R) R {
	return local1(b, op, func(b api.Broker, _ none) R { return method(b) }, none{})
}

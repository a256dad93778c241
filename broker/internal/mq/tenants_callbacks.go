package mq

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// These wrappers translate what passes between a front end and the broker after a call has returned. They embed
// nothing, so a new method does not compile until it is translated. Two wrappers of one object are equal, because both
// sides use these objects as map keys.

type localPublisher struct {
	next Publisher
	key  tenancy.Key
}

func (p localPublisher) Stored(sequence uint64, err error) {
	p.next.Stored(sequence, p.key.LocalError(err))
}
func (p localPublisher) Blocked(reason string) { p.next.Blocked(p.key.LocalText(reason)) }
func (p localPublisher) FailsFast() bool       { return FailsFast(p.next) }

type localReceiver struct {
	next Receiver
	key  tenancy.Key
}

func (r localReceiver) Deliver(from Consumer, d []Delivery) {
	r.next.Deliver(localConsumer{from, r.key}, d)
}
func (r localReceiver) Cancelled(reason string) { r.next.Cancelled(r.key.LocalText(reason)) }

type localSettler struct {
	next Settler
	key  tenancy.Key
}

func (s localSettler) Settle(verb Verb, tokens ...Token) { s.next.Settle(verb, tokens...) }
func (s localSettler) Flush(ctx context.Context) error   { return s.key.LocalError(s.next.Flush(ctx)) }

type localConsumer struct {
	next Consumer
	key  tenancy.Key
}

func (c localConsumer) Settle(verb Verb, tokens ...Token) { c.next.Settle(verb, tokens...) }
func (c localConsumer) Flush(ctx context.Context) error   { return c.key.LocalError(c.next.Flush(ctx)) }
func (c localConsumer) Cancel(ctx context.Context) error  { return c.key.LocalError(c.next.Cancel(ctx)) }
func (c localConsumer) Written(bytes int)                 { c.next.Written(bytes) }
func (c localConsumer) SetPrefetch(n int)                 { c.next.SetPrefetch(n) }
func (c localConsumer) Allow(total int64)                 { c.next.Allow(total) }
func (c localConsumer) Drain(done func())                 { c.next.Drain(done) }

func (c localConsumer) CancelForClose(ctx context.Context) error {
	return c.key.LocalError(c.next.CancelForClose(ctx))
}

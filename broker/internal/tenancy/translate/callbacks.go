package translate

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// These wrappers translate what passes between a front end and the broker after a call has returned. They embed
// nothing, so a new method does not compile until it is translated. Two wrappers of one object are equal, because both
// sides use these objects as map keys.

type publisher struct {
	next mq.Publisher
	key  tenancy.Key
}

func (p publisher) Stored(sequence uint64, err error) {
	p.next.Stored(sequence, localError(p.key, err))
}
func (p publisher) Blocked(reason string) { p.next.Blocked(localText(p.key, reason)) }

type receiver struct {
	next mq.Receiver
	key  tenancy.Key
}

func (r receiver) Deliver(from mq.Consumer, d []mq.Delivery) {
	r.next.Deliver(consumer{from, r.key}, d)
}
func (r receiver) Cancelled(reason string) { r.next.Cancelled(localText(r.key, reason)) }

type settler struct {
	next mq.Settler
	key  tenancy.Key
}

func (s settler) Settle(verb mq.Verb, tokens ...mq.Token) { s.next.Settle(verb, tokens...) }
func (s settler) Flush(ctx context.Context) error         { return localError(s.key, s.next.Flush(ctx)) }

type consumer struct {
	next mq.Consumer
	key  tenancy.Key
}

func (c consumer) Settle(verb mq.Verb, tokens ...mq.Token) { c.next.Settle(verb, tokens...) }
func (c consumer) Flush(ctx context.Context) error         { return localError(c.key, c.next.Flush(ctx)) }
func (c consumer) Cancel(ctx context.Context) error        { return localError(c.key, c.next.Cancel(ctx)) }
func (c consumer) Written(bytes int)                       { c.next.Written(bytes) }
func (c consumer) SetPrefetch(n int)                       { c.next.SetPrefetch(n) }
func (c consumer) Allow(total int64)                       { c.next.Allow(total) }
func (c consumer) Drain(done func())                       { c.next.Drain(done) }

func wrapConnection(req *mq.ConnectionRequest, key tenancy.Key, user string) {
	if describe := req.Describe; describe != nil {
		req.Describe = func() mq.ConnectionInfo {
			info := describe()
			info.User = user
			return info
		}
	}
	if disconnect := req.Disconnect; disconnect != nil {
		req.Disconnect = func(reason string) { disconnect(localText(key, reason)) }
	}
}

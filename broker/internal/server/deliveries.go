package server

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
)

const (
	// receiveBytes is what a receive returns by default.
	receiveBytes = 1 << 20
	// deliveryWait is how long a short poll waits for memory before it returns no messages.
	deliveryWait = 10 * time.Second
)

// Deliveries bounds the queue messages that have been read for the clients of a protocol, and that no other budget
// counts yet. It is nil on a server that is not limited.
type Deliveries struct {
	budget    *Budget
	responses *Budget // see Feed; may be nil
	// recent is a decaying maximum of the sizes of receives. One message can be larger than a receive asks for.
	recent atomic.Int64
}

// Delivery is the memory of one receive. It belongs to one goroutine. ChargeTo, Close and Sending may be called on
// nil.
type Delivery struct {
	of          *Deliveries
	asked, held int64
	encodes     bool     // see BeginEncoded
	shrinks     bool     // see AllowShrinking
	share       *Budget  // nil until ChargeTo or Enter
	conn        net.Conn // of an HTTP request, whose user may be unknown until Enter
	responses   *Budget  // the user's share of Deliveries.responses
	// allowed is the size of the read since Enter. See note for the others.
	allowed, expected, unread int64
	// sending is the time that the client has taken to read since Enter. A writer's goroutine may add to it.
	sending atomic.Int64
}

func newDeliveries(bytes int64) *Deliveries {
	b := NewBudget(bytes)
	b.shares.countsUnread = true
	b.UseFreeMemory()
	return &Deliveries{budget: b}
}

// Size is the memory that all receives share, in bytes.
func (ds *Deliveries) Size() int64 { return ds.budget.size }

// Begin returns the context for a receive of up to maxBytes, or of the default size for 0. The receive of an HTTP
// request counts for the share of its connection's user. Other protocols call ChargeTo.
func (ds *Deliveries) Begin(ctx context.Context, maxBytes int) (context.Context, *Delivery) {
	if ds == nil {
		return ctx, nil
	}
	d := &Delivery{of: ds, asked: max(int64(maxBytes), receiveBytes)}
	d.conn, _ = ctx.Value(connKey{}).(net.Conn)
	return memlimit.WithGate(ctx, d), d
}

// BeginEncoded is Begin for a response that can be much larger than the stored messages, because it has them
// decompressed or as text. A receive that finds messages keeps its whole reservation until Resize.
func (ds *Deliveries) BeginEncoded(ctx context.Context, maxBytes int) (context.Context, *Delivery) {
	ctx, d := ds.Begin(ctx, maxBytes)
	if d != nil {
		d.encodes = true
	}
	return ctx, d
}

// Resize makes a receive that holds memory count for so many bytes. It never waits, because they are in memory already.
// It may be called on nil.
func (d *Delivery) Resize(bytes int64) {
	if d == nil || d.held == 0 {
		return
	}
	d.note(bytes, bytes)
	d.hold(bytes)
}

func (d *Delivery) hold(bytes int64) {
	if more := bytes - d.held; more > 0 {
		d.share.Overdraw(more)
	} else {
		d.share.Release(-more)
	}
	d.held = bytes
}

// ChargeTo makes the receive count for a user's share, so that others pass the user's stalled readers. It is called
// before Enter.
func (d *Delivery) ChargeTo(who api.Principal) {
	if d == nil {
		return
	}
	d.share = d.of.budget.ShareOf(who)
	if d.of.responses != nil {
		d.responses = d.of.responses.ShareOf(who)
	}
}

// Enter implements memlimit.Gate.
func (d *Delivery) Enter(ctx context.Context, wait time.Duration) bool {
	d.Close()
	if d.share == nil {
		d.ChargeTo(userOf(d.conn))
	}
	n := d.share.Clamp(max(d.asked, d.of.recent.Load()))
	if d.share.Reserve(ctx, n, max(wait, deliveryWait)) != nil {
		return false
	}
	d.held, d.allowed = n, d.asked
	if d.shrinks {
		d.allowed = d.readSize()
	}
	d.note(d.allowed, 0)
	d.sending.Store(0)
	return true
}

// Reserved reports whether the receive holds memory.
func (d *Delivery) Reserved() bool { return d.held > 0 }

// Leave implements memlimit.Gate.
func (d *Delivery) Leave(bytes int64) {
	if bytes > 0 {
		d.of.recent.Store(max(bytes, d.of.recent.Load()/16*15)) // a lost update only delays the estimate
	}
	if d.encodes && bytes > 0 && d.Reserved() {
		d.hold(max(bytes, d.held))
		return
	}
	d.Resize(bytes)
}

// Sending disconnects a client that is slow to read its messages while others wait. All writes of one receive share
// one time limit.
func (d *Delivery) Sending(conn io.Closer) (sent func()) {
	if d == nil || d.held == 0 {
		return func() {}
	}
	began := time.Now()
	stop := d.share.EvictReader(conn, TransferTime(d.held), time.Duration(d.sending.Load()))
	return func() {
		stop()
		d.sending.Add(int64(time.Since(began)))
	}
}

// Close returns the memory. It may be called repeatedly.
func (d *Delivery) Close() {
	if d != nil {
		d.Leave(0)
	}
}

package grpcdoor

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
)

// Unsent bounds the data that waits in gRPC to be written, over all connections of a server. A response is counted from
// when its data was read until gRPC lets go of it. gRPC never lets go of a response that the client does not read. If
// there is no room, data that was read is dropped and read again later: clients wait, and never fail for lack of room.
// A client that has not taken its data for stallAfter while others wait loses its connection. gRPC does not let go of
// the responses for a connection that has ended: drop releases them.
type Unsent struct {
	budget     *server.Budget
	stallAfter time.Duration
	deliveries *server.Deliveries
	conns      atomic.Pointer[server.Conns]
	counted    sync.Map // response that gRPC has not encoded yet -> *Holding
	turns      sync.Map // callKey -> *Holding that Await has reserved for the call's next Take

	mu   sync.Mutex // is taken before the mutex of budget
	used int64
	held map[*Holding]struct{}
}

// turnTime is how long room stays reserved for a call that has waited for it. The call may find nothing to send.
const turnTime = time.Second

var waitForUnsent = buggify.New("grpc-wait-for-responses", 8)

// callKey identifies a call. A REST call has only its connection.
type callKey struct {
	remote net.Addr
	stream grpc.ServerTransportStream
}

func callOf(ctx context.Context) callKey {
	return callKey{remoteOf(ctx), grpc.ServerTransportStreamFromContext(ctx)}
}

// Holding is the data of one response.
type Holding struct {
	u      *Unsent
	share  *server.Budget
	bytes  int64
	remote net.Addr // who is to take it
	// stopEviction is nil until the response is ready. It is a pointer so that Holding stays comparable.
	stopEviction *func()
	// turnOf is the call for which Await has reserved the room, until that call takes it. A call refers to all responses
	// of its connection, so the timer of the turn must not keep it in memory for longer.
	turnOf *callKey
	// resets says that the response is emptied once it is encoded.
	resets bool
}

// NewUnsent makes an Unsent for so many bytes.
func NewUnsent(limit int64, stallAfter time.Duration, logger hclog.Logger) *Unsent {
	budget := server.NewBudget(max(limit, 1))
	if logger != nil {
		budget.Watch("responses", logger)
	}
	return newUnsent(budget, stallAfter)
}

func newUnsent(budget *server.Budget, stallAfter time.Duration) *Unsent {
	return &Unsent{budget: budget, stallAfter: stallAfter, held: map[*Holding]struct{}{}}
}

// Listen returns the listener to serve, which has at most so many connections at a time. It is called once.
func (u *Unsent) Listen(l net.Listener, connections int) net.Listener {
	conns := server.NewConns(connections, &preauth.Limiter{MaxBytes: preauth.BytesPerBroker})
	u.watch(conns)
	return conns.Listener(l)
}

func (u *Unsent) watch(conns *server.Conns) {
	conns.OnClose = u.drop
	u.conns.Store(conns)
}

// conn returns the open connection of a client, or nil.
func (u *Unsent) conn(remote net.Addr) *server.Conn {
	if conns := u.conns.Load(); conns != nil {
		return conns.Find(remote)
	}
	return nil
}

func (u *Unsent) hangUp(remote net.Addr) {
	if c := u.conn(remote); c != nil {
		_ = c.Close()
	}
}

// Connections is how many connections are open.
func (u *Unsent) Connections() int {
	if conns := u.conns.Load(); conns != nil {
		return conns.Len()
	}
	return 0
}

// Used is how many bytes are counted.
func (u *Unsent) Used() int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.used
}

// remoteOf is the address of a call's client.
func remoteOf(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr
	}
	return nil
}

// Send counts a message that was not encoded yet until gRPC lets go of it. The message has to be sent, or returned by a
// handler, next.
func (u *Unsent) Send(m any, h *Holding) { u.counted.Store(m, h) }

// marshal encodes a message that was given to Send; false: it was not.
func (u *Unsent) marshal(v any) (_ mem.BufferSlice, ok bool, _ error) {
	h, ok := u.counted.LoadAndDelete(v)
	if !ok {
		return nil, false, nil
	}
	b, err := encode(v)
	if m, ok := v.(proto.Message); ok && h.(*Holding).resets {
		proto.Reset(m)
	}
	if err != nil || mem.IsBelowBufferPoolingThreshold(len(b)) { // gRPC does not count references to small buffers
		h.(*Holding).Release()
		return mem.BufferSlice{mem.SliceBuffer(b)}, true, err
	}
	return mem.BufferSlice{mem.NewBuffer(&b, returned{h.(*Holding)})}, true, nil
}

// returned is a mem.BufferPool of which gRPC only uses Put here, when it has let go of a message.
type returned struct{ h *Holding }

func (returned) Get(n int) *[]byte { b := make([]byte, n); return &b }
func (r returned) Put(*[]byte)     { r.h.Release() }

// Take counts bytes for the client of a call, or returns nil if there is no room for them. If nothing else is counted,
// there is room for a response of any size. Nothing is counted for a connection that has ended meanwhile.
func (u *Unsent) Take(ctx context.Context, bytes int64) *Holding {
	return u.take(ctx, bytes, (*server.Budget).TryAcquire)
}

// ReadSize returns how many of the wanted bytes to read for the client of a call. Only a limited server reads fewer.
func (u *Unsent) ReadSize(ctx context.Context, wanted int) int {
	if u.deliveries == nil {
		return wanted
	}
	return int(ShareOf(ctx, u.budget).ReadSize(int64(wanted)))
}

// TakeAhead is Take for a consumer at the end of its log. See server.Budget.TryAcquireAhead.
func (u *Unsent) TakeAhead(ctx context.Context, bytes int64) *Holding {
	return u.take(ctx, bytes, (*server.Budget).TryAcquireAhead)
}

func (u *Unsent) take(ctx context.Context, bytes int64, acquire func(*server.Budget, int64) bool) *Holding {
	h := u.useTurn(ctx, bytes)
	if h == nil {
		if waitForUnsent.Fires() {
			return nil
		}
		share := ShareOf(ctx, u.budget)
		taken := acquire(share, share.Clamp(bytes))
		if !taken {
			return nil
		}
		h = u.hold(ctx, share, share.Clamp(bytes))
	}
	h.ready(bytes)
	return h
}

// useTurn returns the room that Await has kept for a call, or nil. The second read may have found more data than the
// first, so the room serves for up to twice its size.
func (u *Unsent) useTurn(ctx context.Context, bytes int64) *Holding {
	turn, waited := u.turns.LoadAndDelete(callOf(ctx))
	if !waited {
		return nil
	}
	h := turn.(*Holding)
	u.mu.Lock()
	defer u.mu.Unlock()
	h.turnOf = nil
	if h.share.Clamp(bytes) > 2*h.bytes {
		u.letGo(h)
		return nil
	}
	return h
}

// hold records bytes that were taken from a share.
func (u *Unsent) hold(ctx context.Context, share *server.Budget, bytes int64) *Holding {
	h := &Holding{u: u, share: share, bytes: bytes, remote: remoteOf(ctx)}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.used += bytes
	u.held[h] = struct{}{}
	if u.conn(h.remote) == nil {
		u.letGo(h)
	}
	return h
}

// ready gives a Holding the size of its response, and starts the time in which the client must read that.
func (h *Holding) ready(bytes int64) {
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	_, counted := h.u.held[h]
	if conn := h.u.conn(h.remote); counted && conn != nil {
		h.resize(bytes)
		h.stopEviction = new(h.share.EvictReader(conn, h.u.stallAfter, 0))
	}
}

// resize changes a Holding that is counted. Held: mu.
func (h *Holding) resize(bytes int64) {
	more := bytes - h.bytes
	h.bytes = bytes
	h.u.used += more
	if more > 0 {
		h.share.Overdraw(more)
	} else if more < 0 {
		h.share.Release(-more)
	}
}

// drop releases what is held for a connection that has ended. The caller makes sure that conn returns nil for it by
// now, so that take adds nothing.
func (u *Unsent) drop(remote net.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for h := range u.held {
		if h.remote == remote {
			u.letGo(h)
		}
	}
}

// letGo ends a holding, if it is counted. Held: mu.
func (u *Unsent) letGo(h *Holding) {
	if _, ok := u.held[h]; !ok {
		return
	}
	delete(u.held, h)
	if h.stopEviction != nil {
		(*h.stopEviction)()
	}
	h.resize(0)
}

// Grow counts more bytes for a response, whose data became larger when it was decoded. It never waits, even if the
// limit is exceeded.
func (h *Holding) Grow(bytes int64) {
	if h == nil {
		return
	}
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if _, ok := h.u.held[h]; ok {
		h.resize(h.bytes + bytes)
	}
}

// Resize is Grow with the new size, which may also be smaller.
func (h *Holding) Resize(bytes int64) {
	if h == nil {
		return
	}
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if _, ok := h.u.held[h]; ok {
		h.resize(bytes)
	}
}

// Release may be called more than once, and on nil.
func (h *Holding) Release() {
	if h == nil {
		return
	}
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	h.u.letGo(h)
}

// Await waits until there is room for bytes, and keeps it for the call's next Take, if that follows within a second.
// So only as many waiting calls read their data again as can send it. The error is ctx's.
func (u *Unsent) Await(ctx context.Context, bytes int64) error {
	share := ShareOf(ctx, u.budget)
	bytes = share.Clamp(bytes)
	if err := share.Acquire(ctx, bytes); err != nil {
		return err
	}
	call, h := callOf(ctx), u.hold(ctx, share, bytes)
	h.turnOf = &call
	earlier, unused := u.turns.Swap(call, h)
	if unused {
		earlier.(*Holding).Release()
	}
	time.AfterFunc(turnTime, h.endTurn)
	return nil
}

// endTurn releases the room that Await has reserved, unless its call has taken it.
func (h *Holding) endTurn() {
	h.u.mu.Lock()
	defer h.u.mu.Unlock()
	if h.turnOf == nil {
		return
	}
	unused := h.u.turns.CompareAndDelete(*h.turnOf, h)
	if unused {
		h.u.letGo(h)
	}
}

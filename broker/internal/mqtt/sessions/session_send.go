package sessions

import (
	"container/list"
	"context"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

const (
	// roundBytes bounds the result of Next, and the messages that are loaded ahead of it.
	roundBytes = 256 << 10
	loadCount  = 256
)

// sender is the part of a session that delivers messages.
type sender struct {
	flights       map[uint16]*flight
	unacked       int // flights that this connection has sent
	storedFlights int // flights that the coordinator keeps
	lastID        uint16
	blocked       bool     // a message waits for an acknowledgement
	releases      []uint16 // PUBRELs to send
	releasing     int      // PUBRELs that wait for the coordinator
	window        window
	// first has the flights of the previous connection, and retained messages. These and the results of lookups go
	// before all other messages.
	first         []*outgoing
	lookups       list.List                // of *lookup
	searches      map[string]*list.Element // the lookups by filter
	retainedBytes int
	deferred      *outgoing // the deferred message that pauses the lookups, or nil
	shared        []*outgoing
	sharedTurn    bool
}

// window is what the coordinator has last said about the flights of a stored session. Until it has answered, the
// session counts as throttled, or each new connection could add a full window.
type window byte

const (
	windowUnknown window = iota
	windowThrottled
	windowOpen
)

// throttled reports whether a message has to wait because it would add a stored flight.
func (x *session) throttled(o *outgoing) bool {
	stored := x.persistent && o.repeats == nil && o.QoS > 0 && (o.group == 0 || o.QoS != 1)
	return stored && x.window != windowOpen && x.storedFlights >= state.ThrottledInFlight
}

// setWindow takes the result of a Progress, and reports whether more messages may be sent than before.
func (x *session) setWindow(progress result) (opened bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.window
	x.window = windowOpen
	if progress.present {
		x.window = windowThrottled
	}
	return x.window == windowOpen && before != windowOpen
}

// flight is a delivery that the client has not completed.
type flight struct {
	id                     uint16
	qos                    byte
	sent, released, stored bool
	share                  state.Share // to settle when the client acknowledges
}

// outgoing is a message that does not come from the subscriber's queue. Once queued, it belongs to Next.
type outgoing struct {
	fanout.Item
	loaded        bool // Message stays nil if it no longer exists
	statistic     bool
	live          bool // it stands for the first item of the subscriber's queue
	held          int  // bytes that are counted in the budget
	retainedTopic string
	repeats       *flight
	group         uint64
	options       mqtt.Subscription // of the group's member
}

func (x *session) resend(stored state.Flight) {
	f := &flight{id: stored.PacketID, qos: stored.QoS, released: stored.Released, stored: true}
	x.flights[f.id], x.lastID = f, f.id
	x.storedFlights++
	if f.released {
		x.markSent(f)
		x.releases = append(x.releases, f.id)
		return
	}
	x.first = append(x.first, &outgoing{repeats: f, retainedTopic: stored.RetainedTopic,
		Item: fanout.Item{Ref: stored.Ref, QoS: f.qos, Retain: stored.Retain, SubscriptionIDs: stored.SubscriptionIDs}})
}

// skipPacketIDs keeps a resumed session away from the packet IDs that its last connection has used, which are not all
// stored. A client may acknowledge those late. That would complete another message, or be the wrong answer for its QoS.
func (x *session) skipPacketIDs() { x.lastID += 1<<14 + rand.N[uint16](1<<15) }

// saveUnsentRetained stores the retained messages that still wait as flights, so that the next connection gets them.
func (x *session) saveUnsentRetained() {
	if x.closing.Expiry == 0 || !x.service.ordered() {
		return
	}
	r := round{session: x}
	for _, o := range x.first {
		if o.repeats != nil || o.statistic || o.QoS == 0 {
			continue
		}
		if x.storedFlights >= mqtt.MaxInFlight || x.throttled(o) {
			break
		}
		r.newFlight(o)
	}
	if len(r.progress.Sent) > 0 {
		// A Progress that exceeds a budget ends the connection, which must not publish a discarded will.
		x.link.submit(x.conn, &state.Closing{Close: *x.closing}, nil)
		x.link.submit(x.conn, &r.progress, nil)
	}
}

func (x *session) markSent(f *flight) {
	if !f.sent {
		f.sent, x.unacked = true, x.unacked+1
	}
}

func (x *session) assign(e state.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err == nil {
		x.shared = append(x.shared, &outgoing{Item: fanout.Item{Ref: e.Ref}, group: e.ID, options: e.Options})
		x.req.Wake()
	}
}

func (x *session) Next(ctx context.Context) ([]mqtt.Delivery, error) {
	small := needsReservation(ctx)
	for {
		r := round{session: x, nowMs: x.service.Believed().UnixMilli(), small: small,
			maxBytes: memlimit.Shrink(memlimit.GateOf(ctx), roundBytes)}
		if err := r.collect(); err != nil {
			return nil, err
		}
		progress := await(ctx, r.replicated)
		if progress.err != nil {
			return nil, progress.err
		}
		if r.replicated != nil {
			if opened := x.setWindow(progress); opened && r.waitsForWindow {
				x.req.Wake()
			}
		}
		if len(r.out) == 0 && r.lacksMemory {
			reserved := memlimit.GateOf(ctx).Enter(ctx, memlimit.WaitMax)
			if !reserved {
				return nil, mqtt.ErrNoMemory
			}
			small = false
			continue
		}
		if len(r.out) > 0 || !r.unloaded {
			return r.out, nil
		}
		if err := x.load(ctx, r.due); err != nil {
			return nil, err
		}
	}
}

// load fetches the next messages that the session knows only by their place. due is round.due.
func (x *session) load(ctx context.Context, due *outgoing) error {
	if due != nil {
		return x.loadDeferred(ctx, due)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var next []*outgoing
	x.locked(func() {
		next = slices.Concat(x.first[:min(len(x.first), loadCount)], x.shared[:min(len(x.shared), loadCount)])
		next = slices.DeleteFunc(next, (*outgoing).isDeferred)
	})
	bytes := 0
	for _, o := range next {
		if !o.loaded {
			m, err := x.read(ctx, o)
			if err != nil {
				return err
			}
			room := x.keep(o, m)
			if !room {
				break
			}
		}
		bytes += state.MessageBytes(o.Message)
		if bytes >= roundBytes {
			break
		}
	}
	return x.loadRetained(ctx)
}

func (x *session) read(ctx context.Context, o *outgoing) (*mqtt.Message, error) {
	ctx = memlimit.WithGate(ctx, nil) // the gate is only for Next: a read must not wait while it holds the cache
	if o.retainedTopic != "" {
		var page state.Page
		err := x.service.inQuerySlot(ctx, func() (err error) {
			page, err = x.retained(ctx, o.retainedTopic, "")
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(page.Messages) > 0 && page.Messages[0].Ref == o.Ref {
			return page.Messages[0].Message, nil
		}
	}
	source, err := x.service.source(ctx, o.Ref.Partition)
	if source == nil {
		return nil, err
	}
	return x.hub.Read(ctx, source, o.Ref.Offset)
}

func (x *session) DeliveredQoS(packetID uint16) byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f := x.flights[packetID]; f != nil {
		return f.qos
	}
	return 0
}

func (x *session) Received(packetID uint16) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := x.flights[packetID]
	if f == nil || f.qos != 2 {
		return false
	}
	if !f.released {
		x.release(f)
	}
	return true
}

// release sends a PUBREL once no later connection can repeat the PUBLISH. Many clients pass a message on at its
// PUBREL, so one that needs no replication still follows the earlier ones that do.
func (x *session) release(f *flight) {
	send := func() {
		if x.err == nil && x.flights[f.id] == f {
			x.releases = append(x.releases, f.id)
			x.req.Wake()
		}
	}
	x.markSent(f)
	f.released = true
	if !f.stored && x.releasing == 0 {
		send()
		return
	}
	x.releasing++
	x.link.submit(x.conn, &state.Progress{Released: []uint16{f.id}}, func(r result) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.releasing--
		if r.err == nil {
			send()
		}
	})
}

func (x *session) Acknowledge(packetID uint16) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f := x.flights[packetID]; f != nil {
		x.complete(f)
	}
}

func (x *session) complete(f *flight) {
	delete(x.flights, f.id)
	if f.sent {
		x.unacked--
	}
	if f.stored {
		x.storedFlights--
		x.link.submit(x.conn, &state.Progress{Completed: []uint16{f.id}}, nil)
	} else if f.share.Group != 0 {
		x.link.submit(x.conn, &state.Progress{Settled: []state.Share{f.share}}, nil)
	}
	if x.blocked {
		x.blocked = false
		x.req.Wake()
	}
}

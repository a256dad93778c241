package sessions

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

var errClosed = errors.New("the connection is closed")

// session implements mqtt.Session.
type session struct {
	*space
	link       *link
	conn       uint64
	req        mqtt.ConnectRequest
	present    bool
	persistent bool       // the session outlasts the connection, so its changes are replicated
	loading    sync.Mutex // held while retained messages are fetched, before mu

	mu         sync.Mutex // guards the rest. Commands are queued under it, so they have the order of the changes.
	err        error
	subscriber *fanout.Subscriber // nil while connecting
	filters    map[string]bool
	named      map[string]bool // the filters that read a named topic; may be nil
	saved      state.Positions
	closing    *state.Close // waits for earlier publications
	handover
	publisher
	sender
	watcher
	sharedFilters int // counts the filters that are shared
}

// ConnectMQTT implements mqtt.Operations.
func (s *Service) ConnectMQTT(ctx context.Context, req mqtt.ConnectRequest) (_ mqtt.Session, err error) {
	if req.Permissions != nil {
		req.Permissions, err = req.Permissions.Bind(s.namesTopics)
		if err != nil {
			return nil, err
		}
	}
	if err := checkConnect(&req); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sp := s.space(tenancy.FromContext(ctx))
	if err := sp.prepare(ctx); err != nil {
		return nil, err
	}
	if req.Will != nil && s.namesTopics() {
		if err := sp.checkNamedMessage(req.Will); err != nil {
			return nil, err
		}
	}
	l := s.currentLink()
	if l.diskFull.Load() {
		sp.warn(errNoSpace)
		return nil, errNoSpace
	}
	x := &session{space: sp, link: l, conn: l.numbers.Add(1), req: req, persistent: req.Expiry > 0,
		filters: map[string]bool{}, saved: state.Positions{}}
	x.inbound, x.flights = map[uint16]bool{}, map[uint16]*flight{}
	x.appending, x.stopAppending = context.WithCancel(context.Background())
	x.changed = make(chan struct{}, 1)
	l.add(x)
	if err := x.connect(ctx); err != nil {
		x.Close(mqtt.Disconnect{DiscardWill: true})
		if isDiskFull(err) || err == mqtt.ErrUnavailable && s.ctx.Err() == nil {
			sp.warn(err)
		}
		return nil, err
	}
	return x, nil
}

func checkConnect(req *mqtt.ConnectRequest) error {
	if req.ReceiveMaximum <= 0 || req.ReceiveMaximum > mqtt.MaxInFlight {
		req.ReceiveMaximum = mqtt.MaxInFlight
	}
	switch {
	case req.ClientID == "" || len(req.ClientID) > mqtt.MaxClientID:
		return api.Errorf(api.CodeInvalidRequest, "a client ID must have 1 to %d bytes", mqtt.MaxClientID)
	case req.Will == nil:
		return nil
	case req.Will.Size() > mqtt.MaxWill:
		return api.Errorf(api.CodeMessageTooLarge, "a will must not exceed %d bytes", mqtt.MaxWill)
	}
	req.Will = new(*req.Will)
	req.Will.ClientID = req.ClientID
	// As in Mosquitto, a client with a forbidden will connects, and that will is never published.
	if mqtt.Reserved(req.Will.Topic) {
		req.Will = nil
	} else if req.Permissions != nil {
		if err := req.Permissions.Publish(req.Will.Topic); err != nil {
			req.Will = nil
		}
	}
	return nil
}

func (x *session) connect(ctx context.Context) (err error) {
	req := &x.req
	change := &state.Connect{CleanStart: req.CleanStart, AnyUser: req.CleanStart && req.SuperUser, Terms: state.Terms{
		Key: state.Key{Tenant: x.tenant, Name: req.ClientID}, User: req.User, Expiry: req.Expiry,
		Will: req.Will, WillDelay: req.WillDelay, ReceiveMaximum: req.ReceiveMaximum,
	}}
	r := x.claim(ctx, change)
	var stored state.Session
	x.present = r.present
	switch {
	case r.err != nil:
		return r.err
	case len(r.session) > 0:
		err = state.Decode(r.session, &stored)
	case r.present:
		return mqtt.ErrTakenOver
	}
	if stored.Behind {
		_ = x.awaitPredecessors(ctx, catchUpWait) // a publication waits again, and reports the error
	} else {
		x.locked(func() { x.caughtUp = true })
	}
	var ends logEnds
	if err == nil && len(stored.Subscriptions) > 0 {
		ends, err = x.ends.Do(ctx)
	}
	if err == nil {
		x.resume(&stored, x.addNamedEnds(ctx, ends, &stored))
	}
	return err
}

func (x *session) resume(stored *state.Session, ends logEnds) {
	x.mu.Lock()
	defer x.mu.Unlock()
	start := fanout.Start{ClientID: x.req.ClientID, Positions: stored.Positions, Connected: ends.Positions,
		Unreached: ends.unreached, Wake: x.req.Wake, User: x.req.User}
	for name, sub := range stored.Subscriptions {
		x.addFilter(&sub)
		if !isShared(name) {
			start.Subscriptions = append(start.Subscriptions, sub)
		}
	}
	x.outdated = len(x.watched) > 0
	for id := range stored.Inbound {
		x.inbound[id] = true
	}
	byOrder := func(a, b state.Flight) int { return cmp.Compare(a.Order, b.Order) }
	for _, f := range slices.SortedFunc(maps.Values(stored.Flights), byOrder) {
		x.resend(f)
	}
	if x.present {
		x.skipPacketIDs()
	}
	x.saved.Advance(stored.Positions)
	x.subscriber = x.hub.NewSubscriber(start)
	x.leaveForbiddenShares()
}

func isShared(name string) bool {
	share, _ := filter.SplitShared(name)
	return share != ""
}

func (x *session) Present() bool { return x.present }

func (x *session) Admitted() bool {
	if x.req.Permissions == nil {
		return true
	}
	_, err := x.req.Permissions.Bind(x.service.namesTopics)
	return err == nil
}

func (x *session) MaxMessage() int {
	return x.service.Rules().Of(x.tenant).MaxBatchBytes - mqtt.RecordOverhead
}

// locked calls f under the session's lock.
func (x *session) locked(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f()
}

// fail ends the connection.
func (x *session) fail(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err == nil {
		x.err = err
		x.req.Wake()
	}
}

func (x *session) saveIfBehind() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.save(saveRecords)
}

// save replicates the positions that have advanced by some records, which shortens the next connection's catch-up.
func (x *session) save(records record.Offset) {
	if !x.persistent || x.subscriber == nil {
		return
	}
	if moved := advanced(x.subscriber.Positions(), x.saved, records); len(moved) > 0 {
		x.saved.Advance(moved)
		x.link.submit(x.conn, &state.Progress{Positions: moved}, nil)
	}
}

// advanced reduces now to the positions that are at least some records ahead of old.
func advanced(now, old state.Positions, records record.Offset) state.Positions {
	maps.DeleteFunc(now, func(id api.PartitionID, offset record.Offset) bool { return offset-old[id] < records })
	return now
}

func (x *session) Close(d mqtt.Disconnect) {
	if !d.DiscardWill && x.req.Will != nil && x.req.Permissions != nil { // only here is the client's address known
		d.DiscardWill = x.req.Permissions.Publish(x.req.Will.Topic) != nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.save(1)
	if x.subscriber != nil {
		x.subscriber.Close()
	}
	x.err = errClosed
	x.closing = &state.Close{DiscardWill: d.DiscardWill || x.req.Will == nil, Expiry: x.req.Expiry}
	if d.Expiry != nil && x.persistent {
		x.closing.Expiry = *d.Expiry
	}
	x.finishClose()
	changesTerms := d.DiscardWill && x.req.Will != nil || d.Expiry != nil
	if x.closing != nil && changesTerms && x.service.ordered() {
		x.link.submit(x.conn, &state.Closing{Close: *x.closing}, nil)
	}
}

// finishClose gives up the session once neither a will nor a successor can overtake a publication. Each is then in the
// log, or ahead of the Close on its way to an outbox. Without handovers, a successor does not wait for the Close.
func (x *session) finishClose() {
	if x.closing == nil || x.starting || len(x.waiting) > 0 || x.crossings > 0 {
		return
	}
	appending := x.started > 0 && !x.staging
	if appending && (!x.closing.DiscardWill || x.service.ordered()) {
		return
	}
	x.saveUnsentRetained() // not earlier, because it gives up the session if it exceeds a budget
	x.link.submit(x.conn, x.closing, nil)
	x.link.remove(x)
	x.closing = nil
}

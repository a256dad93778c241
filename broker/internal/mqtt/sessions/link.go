package sessions

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	batchBytes = 1 << 20
	// unacknowledgedEvents is how many events cause a batch if no command does.
	unacknowledgedEvents = 1024
)

// link is this broker's lease. It has one batch in flight, and repeats it until the coordinator answers. If that takes
// too long, or the lease has expired, the link ends with all its sessions. The next connection starts another.
type link struct {
	service *Service
	id      uint64        // open sets it
	opened  atomic.Uint64 // id, once the lease is open; for other goroutines
	ctx     context.Context
	cancel  context.CancelFunc
	work    chan struct{}
	numbers atomic.Uint64 // of connections and tickets
	seen    atomic.Uint64 // counts the handled events
	staged  atomic.Int64  // bytes of publications that have a ticket
	tickets sync.Map      // a func(error) for each publication that waits for its Stored event

	diskFull atomic.Bool // the batch in flight waits for disk space

	mu       sync.Mutex
	queue    []request
	sessions map[uint64]*session
}

// request is a command that waits for its batch. Without a change, it only waits.
type request struct {
	state.Command
	done func(result) // may be nil
}

type result struct {
	present, queued bool
	session         []byte
	err             error
}

var outcomeErrors = map[state.Outcome]error{
	state.Fenced:    mqtt.ErrTakenOver,
	state.NotOwner:  mqtt.ErrNotOwner,
	state.NoSpace:   api.Errorf(state.DiskFull.Code, "%s", state.DiskFull.Text),
	state.Full:      fmt.Errorf("%w: the store of sessions or retained messages is full", mqtt.ErrLimit),
	state.Mirrored:  mqtt.ErrMirrored,
	state.Crowded:   api.Errorf(api.CodeCoordinatorNotAvailable, "too many connections wait to take over a session"),
	state.Congested: api.Errorf(api.CodeCoordinatorNotAvailable, "too many messages wait for their partitions"),
}

func (s *Service) currentLink() *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link == nil || s.link.ctx.Err() != nil {
		l := &link{service: s, work: make(chan struct{}, 1), sessions: map[uint64]*session{}}
		l.ctx, l.cancel = context.WithCancel(s.ctx)
		s.link = l
		s.spawn(l.run)
	}
	return s.link
}

// submit queues a change. It calls done later, on another goroutine, unless it returns false: the link has ended.
func (l *link) submit(conn uint64, c state.Change, done func(result)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return false
	}
	l.queue = append(l.queue, request{state.Command{Conn: conn, Change: c}, done})
	wake.Up(l.work)
	return true
}

// call is submit for await.
func (l *link) call(conn uint64, c state.Change) <-chan result {
	reply := make(chan result, 1)
	if !l.submit(conn, c, func(r result) { reply <- r }) {
		reply <- result{err: mqtt.ErrUnavailable}
	}
	return reply
}

// await returns at once if reply is nil.
func await(ctx context.Context, reply <-chan result) result {
	if reply == nil {
		return result{}
	}
	select {
	case r := <-reply:
		return r
	case <-ctx.Done():
		return result{err: mqtt.ErrUnavailable}
	}
}

func (l *link) run() {
	defer l.end()
	if l.ctx.Err() != nil || l.open() != nil || !l.service.spawn(l.poll) {
		return
	}
	for sequence := uint64(2); ; sequence++ {
		select {
		case <-l.work:
		case <-l.ctx.Done():
			return
		}
		if l.send(sequence, l.take()) != nil {
			return
		}
	}
}

// open sends batch 1, which opens the lease. The state forgets a lease that has ended, so a late copy of that batch
// would open the lease again, and late copies of the following batches would apply twice. Therefore no copy is sent:
// each attempt opens a lease with a new ID. The leases of unanswered attempts stay empty, and expire.
func (l *link) open() error {
	_, err := askAnew(l.ctx, l.service, methodBatch, func() []byte {
		l.id = leaseID(rand.Uint64(), l.service.Route.ID)
		return state.Encode(&state.Batch{Lease: l.id, Sequence: 1})
	})
	if err == nil {
		l.opened.Store(l.id)
	} else if isDiskFull(err) {
		l.failWaiting(nil)
	}
	return err
}

// weight estimates the bytes of a change and its result.
func weight(c state.Change) int {
	switch c := c.(type) {
	case *state.Connect:
		return 1024 + state.MessageBytes(c.Will)
	case *state.Claim:
		return weight(&c.Connect)
	case *state.Withdraw:
		return 64 + len(c.Client.Name)
	case *state.Resubscribe:
		return 64 + len(c.Filter) + 32*len(c.Since)
	case *state.Publish:
		return state.MessageBytes(c.Message)
	case *state.OrderedPublish:
		return weight(&c.Publish)
	case *state.Subscribe:
		return 64 + len(c.Filter) + 16*len(c.Since)
	case *state.Unsubscribe:
		return 64 + len(c.Filter)
	case *state.Progress:
		n := 32 + 16*(len(c.Positions)+len(c.Settled))
		for _, f := range c.Sent {
			n += 32 + len(f.RetainedTopic) + 4*len(f.SubscriptionIDs)
		}
		return n
	}
	return 32
}

func (l *link) take() []request {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for bytes := 0; n < len(l.queue) && bytes < batchBytes; n++ {
		bytes += weight(l.queue[n].Change)
	}
	taken := l.queue[:n]
	l.queue = l.queue[n:]
	if len(l.queue) > 0 {
		wake.Up(l.work)
		return taken
	}
	l.queue = nil
	select {
	case <-l.work:
	default:
	}
	return taken
}

func (l *link) send(sequence uint64, requests []request) error {
	b := state.Batch{Lease: l.id, Sequence: sequence, Acknowledged: l.seen.Load()}
	for _, r := range requests {
		if r.Change != nil {
			b.Commands = append(b.Commands, r.Command)
		}
	}
	reply, err := askForLink(l, methodBatch, state.Encode(&b), func() { l.failWaiting(requests) })
	l.diskFull.Store(false)
	if err != nil || len(reply.outcomes) != len(b.Commands) {
		l.cancel()
		abandon(requests)
		return mqtt.ErrUnavailable
	}
	for _, r := range requests {
		var res result
		if r.Change != nil {
			res = l.takeResult(r.Command, &reply)
		}
		if r.done != nil {
			r.done(res)
		}
	}
	return nil
}

// takeResult removes the result of the next command from a reply.
func (l *link) takeResult(c state.Command, reply *batchReply) result {
	outcome := state.Outcome(reply.outcomes[0])
	reply.outcomes = reply.outcomes[1:]
	res := result{present: outcome == state.Present, queued: outcome == state.Queued, err: outcomeErrors[outcome]}
	if returnsSession(c.Change, outcome) && len(reply.sessions) > 0 {
		res.session, reply.sessions = reply.sessions[0], reply.sessions[1:]
	}
	if outcome == state.Full {
		l.service.Route.Refusals.Note(pool.MQTTSessions, "a budget for MQTT sessions or retained messages is full: "+
			"run 'flotilla mqtt delete-sessions', set mqtt.session.expiry.ms, or delete retained messages")
	}
	if outcome == state.Full || outcome == state.Congested {
		if x := l.find(c.Conn); x != nil {
			x.reportFull(res.err)
		}
	}
	return res
}

func abandon(requests []request) {
	for _, r := range requests {
		if r.done != nil {
			r.done(result{err: mqtt.ErrUnavailable})
		}
	}
}

func (l *link) end() {
	l.cancel()
	for requests := l.take(); len(requests) > 0; requests = l.take() {
		abandon(requests)
	}
	for ticket := range l.tickets.Range {
		l.redeem(ticket.(uint64), mqtt.ErrUnavailable)
	}
	sessions := l.all()
	for _, x := range sessions {
		x.stop(mqtt.ErrUnavailable)
	}
	if len(sessions) > 0 && l.service.ctx.Err() == nil {
		l.service.Route.Logger.Warn("lost contact with the MQTT coordinator", "disconnected", len(sessions))
	}
}

// poll handles events, and thereby renews the lease.
func (l *link) poll() {
	defer l.cancel()
	for l.ctx.Err() == nil {
		var events state.Events
		reply, err := askForLink(l, methodPoll, pollRequest{l.id, l.seen.Load()}, l.checkSpace)
		if err != nil || state.Decode(reply, &events) != nil {
			return
		}
		if len(events) == 0 {
			l.checkSpace()
		}
		for _, e := range events {
			l.handle(e)
			if l.seen.Add(1)%unacknowledgedEvents == 0 {
				wake.Up(l.work)
			}
		}
	}
}

func (l *link) handle(e state.Event) {
	switch x := l.find(e.Conn); {
	case e.Kind == state.Stored && e.Refusal.Text == "":
		l.redeem(e.ID, nil)
	case e.Kind == state.Stored:
		l.redeem(e.ID, api.Errorf(e.Refusal.Code, "%s", e.Refusal.Text))
	case x == nil:
	case e.Kind == state.TakenOver:
		x.takenOver()
	case e.Kind == state.Moved:
		x.stop(mqtt.ErrMirrored)
	case e.Kind == state.Assigned:
		x.assign(e)
	default:
		x.handleHandover(e)
	}
}

// stage sends a message through an outbox, and calls done when the log has it.
func (l *link) stage(conn uint64, c *state.Publish, done func(error)) {
	if l.diskFull.Load() { // after its refusal, the message would stay in the queue without a reservation of memory
		done(errNoSpace)
		return
	}
	ticket, bytes := l.numbers.Add(1), int64(state.MessageBytes(c.Message))
	c.Ticket = ticket
	l.staged.Add(bytes)
	l.tickets.Store(ticket, func(err error) {
		l.staged.Add(-bytes)
		done(err)
	})
	var change state.Change = c
	if l.service.ordered() {
		change = &state.OrderedPublish{Publish: *c}
	}
	queued := l.submit(conn, change, func(r result) {
		if r.present || r.err != nil {
			l.redeem(ticket, r.err)
		}
	})
	if !queued {
		l.redeem(ticket, mqtt.ErrUnavailable)
	}
}

func (l *link) redeem(ticket uint64, err error) {
	if done, ok := l.tickets.LoadAndDelete(ticket); ok {
		done.(func(error))(err)
	}
}

func (l *link) add(x *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sessions[x.conn] = x
}

func (l *link) remove(x *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.sessions, x.conn)
}

func (l *link) find(conn uint64) *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sessions[conn]
}

func (l *link) all() []*session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.sessions))
}

package sessions

import (
	"context"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// maxFollower is the size up to which a message follows others through an outbox without needing one.
	maxFollower = 64 << 10
	// stagedBytes is how much a broker has in outboxes before each session sends one message at a time.
	stagedBytes = 1 << 20
)

var errEarlierFailed = api.Errorf(api.CodeLeaderNotAvailable,
	"the message was not stored, because an earlier one failed")

// publisher is the part of a session that stores the client's messages. Most go straight to their partition. Those that
// also change replicated state are staged in an outbox. To keep their order, only one path is in use at a time.
// A change of path waits for a quorum. So while any message needs an outbox, the others follow it there.
type publisher struct {
	appending     context.Context // ends after a failure, so that no message overtakes one that the client will repeat
	stopAppending context.CancelFunc
	inbound       map[uint16]bool // unreleased packet IDs
	waiting       []*publication
	starting      bool // a goroutine runs startWaiting
	started       int
	staging       bool        // the path of the started ones
	stateful      int         // counts the waiting and started ones that need an outbox
	crossings     int         // counts the ones that go to the queues behind amq.topic and have not ended
	uncrossed     []*crossing // those of them that wait for MQTT's log, in order
	forwarding    bool        // a goroutine runs forwardFinished
}

type publication struct {
	message  *mqtt.Message
	packetID uint16 // only with QoS 2
	stateful bool   // it changes replicated state, and so needs an outbox
	named    bool   // its topic names a Flotilla topic
	staged   bool   // set when it starts
	topic    string // the topic that stores it; set when it starts
	done     func(error)
}

func (x *session) Publish(m *mqtt.Message, packetID uint16, done func(error)) {
	if mqtt.Reserved(m.Topic) {
		done(mqtt.ErrReserved)
		return
	}
	named, err := x.admitNamed(m)
	if err != nil {
		done(err)
		return
	}
	m.Time, m.ClientID = x.service.Now(), x.req.ClientID
	p := &publication{message: m, named: named, stateful: m.Retain || m.QoS == 2 && x.persistent, done: done}
	if m.QoS == 2 {
		p.packetID = packetID
	}
	if queued, start, err := x.enqueue(p); !queued {
		done(err)
	} else if start {
		x.startWaiting()
	}
}

func (x *session) enqueue(p *publication) (queued, start bool, _ error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch repeated := x.inbound[p.packetID]; {
	case x.err != nil:
		return false, false, x.err
	case repeated && !x.persistent:
		return false, false, nil
	case p.stateful && p.message.Size() > mqtt.MaxMessage:
		return false, false, api.Errorf(api.CodeMessageTooLarge,
			"a retained or QoS 2 message must not exceed %d bytes", mqtt.MaxMessage)
	case p.packetID != 0 && !repeated && len(x.inbound) >= mqtt.MaxUnreleased:
		return false, false, fmt.Errorf("%w: %d messages await PUBREL", mqtt.ErrLimit, mqtt.MaxUnreleased)
	case p.packetID != 0:
		x.inbound[p.packetID] = true
	}
	x.waiting = append(x.waiting, p)
	if p.stateful {
		x.stateful++
	}
	return true, x.claimStart(), nil
}

func (x *session) wouldStage(p *publication) bool {
	return p.stateful || x.stateful > 0 && p.message.Size() <= maxFollower
}

func (x *session) canStart() bool {
	switch {
	case len(x.waiting) == 0:
		return false
	case x.started == 0:
		return true
	case x.staging:
		return x.wouldStage(x.waiting[0]) && x.link.staged.Load() < stagedBytes
	}
	return !x.wouldStage(x.waiting[0])
}

// claimStart reports whether the caller must run startWaiting.
func (x *session) claimStart() bool {
	claimed := !x.starting && x.canStart()
	x.starting = x.starting || claimed
	return claimed
}

func (x *session) startWaiting() {
	for p := x.nextWaiting(); p != nil; p = x.nextWaiting() {
		if err := x.start(p); err != nil {
			x.finish(p, err)
		}
	}
}

func (x *session) nextWaiting() *publication {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.starting = x.canStart()
	if !x.starting {
		x.finishClose()
		return nil
	}
	p := x.waiting[0]
	x.waiting[0] = nil
	if len(x.waiting) == 1 {
		x.waiting = x.waiting[:0] // the next publication reuses the memory
	} else {
		x.waiting = x.waiting[1:]
	}
	p.staged = x.wouldStage(p)
	x.started, x.staging = x.started+1, p.staged
	return p
}

func (x *session) start(p *publication) error {
	if x.appending.Err() != nil {
		return errEarlierFailed
	}
	if err := x.awaitPredecessors(x.appending, requestTimeout); err != nil {
		return err
	}
	to, err := x.route(p.message, p.named)
	if err != nil {
		return err
	}
	p.topic = to.Topic
	if err := x.cross(p); err != nil {
		return err
	}
	if p.staged {
		c := &state.Publish{To: to.ID, Message: p.message}
		if x.persistent {
			c.PacketID = p.packetID
		}
		x.link.stage(x.conn, c, func(err error) { x.finish(p, err) })
		return nil
	}
	return x.service.Log.AppendRecord(x.appending, to.TopicPartition, to.Of.ID[:], x.service.record(to, p.message),
		func(_ api.AppendResult, err error) { x.finish(p, err) })
}

// record returns the form in which a partition stores a message.
func (s *Service) record(to *rules.Source, m *mqtt.Message) record.Record {
	r := m.Record()
	if to.Named != "" {
		r.Key = namedKey(m)
	}
	if s.ordered() {
		mqtt.SetOrigin(&r, tenancy.Local(to.Topic))
	}
	return r
}

func (s *Service) appendRequest(to *rules.Source, messages ...*mqtt.Message) (req api.AppendRequest, err error) {
	b, size := record.NewBuilder(record.BuilderOptions{}), record.HeaderSize
	for _, m := range messages {
		size += state.MessageBytes(m)
	}
	b.Use(make([]byte, 0, size))
	for _, m := range messages {
		if err := b.Append(s.record(to, m)); err != nil {
			return req, api.Errorf(api.CodeInvalidRecord, "%w", err)
		}
	}
	req.TopicPartition, req.TopicID = to.TopicPartition, to.Of.ID[:]
	req.Batch, err = b.Take()
	return req, err
}

// willBeRepeated reports whether a publication's error ends the connection without an acknowledgement.
func willBeRepeated(err error) bool {
	return api.CodeOf(err).Retriable() || err == mqtt.ErrUnavailable || err == mqtt.ErrTakenOver
}

// hasFailed reports whether something other than a takeover has stopped the connection.
func (x *session) hasFailed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.stopped != nil && x.stopped != mqtt.ErrTakenOver
}

func (x *session) finish(p *publication, err error) {
	if x.isSwitchedOver(p.message, err) {
		err = errSwitchedOver
	}
	// A stalled or full outbox refuses one message and fences the connection, without any takeover.
	if err == mqtt.ErrTakenOver && x.hasFailed() {
		err = errEarlierFailed
	}
	if e, ok := err.(*api.Error); ok && x.tenant != tenancy.Default {
		err = api.Errorf(e.Code, "%s", strings.ReplaceAll(e.Message, x.tenant.Prefix(), ""))
	}
	if err != nil && willBeRepeated(err) {
		x.stop(err)
	}
	if err == nil {
		x.req.Producer.Wrote(p.topic, "", len(p.message.Payload))
	}
	start := false
	x.locked(func() {
		x.started--
		if err != nil {
			delete(x.inbound, p.packetID)
		}
		if p.stateful {
			x.stateful--
		}
		start = x.claimStart()
		x.finishClose()
	})
	p.done(err)
	if start && !x.service.spawn(x.startWaiting) {
		x.stopAppending()
		x.startWaiting()
	}
}

func (x *session) Release(packetID uint16, done func(bool, error)) {
	found := false
	x.locked(func() {
		found = x.inbound[packetID]
		delete(x.inbound, packetID)
	})
	if !found || !x.persistent {
		done(found, nil)
	} else if !x.link.submit(x.conn, &state.Release{PacketID: packetID}, func(r result) { done(r.present, r.err) }) {
		done(false, mqtt.ErrUnavailable)
	}
}

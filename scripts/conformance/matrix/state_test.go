package matrix

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"
)

// probes has one entry for each protocol.
var probes = []probe{
	{"Kafka", kafkaStates},
	{"gRPC", grpcStates},
	{"HTTP", httpStates},
	{"SQS", sqsStates},
	{"Pub/Sub", pubsubStates},
	{"Kinesis", kinesisStates},
	{"AMQP 0-9-1", amqp091States},
	{"AMQP 1.0", amqp10States},
	{"STOMP", stompStates},
	{"OpenWire", openWireStates},
	{"MQTT", mqttStates},
	{"Pulsar", pulsarStates},
	{"Schema registry", registryStates},
	{"Iceberg", icebergStates},
}

// probe lists the kinds of durable state of a protocol. Each call of states returns new instances, which use the same
// names in the cluster as the earlier ones but other contents.
type probe struct {
	protocol string
	states   func() []*state
}

// state is one kind of durable state. It has topics of its own, so all states can be tested at once.
type state struct {
	protocol string
	name     string
	// id is a part of the name of each of its topics, and of no other state's topics.
	id string
	// declare creates the state. It is repeated after an error, and after the state's topics were deleted.
	declare func(*session) error
	// A state has either check, which verifies what declare has created, or a backlog.
	check   func(*session) error
	backlog *backlog
	// newest says that the state needs feature level 10, so an upgrade from level 9 cannot begin with it.
	newest bool
}

func (st *state) String() string { return st.protocol + ": " + st.name }

func (st *state) owns(topic string) bool { return strings.Contains(topic, st.id) }

func (st *state) create(ctx context.Context, e endpoint) error {
	if err := e.eventually(ctx, st.declare); err != nil || st.backlog == nil {
		return err
	}
	return st.backlog.fill(ctx, e)
}

// verify makes one attempt to find the state as it was left.
func (st *state) verify(ctx context.Context, e endpoint) error {
	if st.backlog != nil {
		return st.backlog.drain(ctx, e)
	}
	return e.with(ctx, st.check)
}

// unique returns a value that no other instance of a state has.
func unique() string { return "v" + strings.ToLower(rand.Text()[:8]) }

type (
	// sendFunc returns nil when the broker has acknowledged a message.
	sendFunc func(ctx context.Context, body string) error
	// receiveFunc waits for messages and acknowledges them. It may return none, and it returns those that have arrived
	// even with an error. The acknowledgements must be durable once the session has closed without an error.
	receiveFunc func(ctx context.Context) (bodies []string, err error)
)

// backlog is the state that most protocols have in some form: messages, and a consumer's position among them. It
// requires that every acknowledged send is delivered, and that no message is delivered after its acknowledgement.
type backlog struct {
	sender   func(*session) (sendFunc, error)
	receiver func(*session) (receiveFunc, error)

	order order
	// listedLoss is the loss that an exception expects, so that no consumer waits long for those messages.
	listedLoss string

	prefix   string
	messages map[string]fate // by body
}

// order says when the protocol guarantees that messages arrive in the order of their sends.
type order int

const (
	anyOrder   order = iota
	queueOrder       // unless an earlier consumer may still hold some of them
	logOrder         // always
)

func (b *backlog) in(o order) *backlog {
	b.order = o
	return b
}

// consumerLost notes that a consumer has not closed in order, so the broker may go on giving it messages.
func (b *backlog) consumerLost() {
	if b.order == queueOrder {
		b.order = anyOrder
	}
}

type fate int

const (
	uncertain    fate = iota // The send or the acknowledgement has an unknown outcome.
	pending                  // It must be delivered.
	acknowledged             // It must not be delivered again.
	forbidden                // Its sender had no permission, so it must never be delivered.
)

// The texts of the ways in which a backlog can be lost.
const (
	redelivered = "acknowledged messages were delivered again"
	undelivered = "stored messages were not delivered"
	silence     = "a new message was not delivered"
)

// lossWait is how long a consumer waits for messages that an exception lists as lost.
const lossWait = 6 * time.Second

func newBacklog(sender func(*session) (sendFunc, error), receiver func(*session) (receiveFunc, error)) *backlog {
	return &backlog{sender: sender, receiver: receiver, prefix: unique(), messages: map[string]fate{}}
}

// fill leaves acknowledged messages, followed by pending ones.
func (b *backlog) fill(ctx context.Context, e endpoint) error {
	if err := e.attempts(ctx, func(ctx context.Context) error { return b.drain(ctx, e) }); err != nil {
		return err
	}
	return e.eventually(ctx, b.add)
}

// add sends two messages.
func (b *backlog) add(s *session) error {
	send, err := b.sender(s)
	for i := 0; i < 2 && err == nil; i++ {
		_, err = b.send(s.ctx, send)
	}
	return err
}

func (b *backlog) body(number int) string { return fmt.Sprint(b.prefix, "_", number) }

// send never repeats a body, so a message with an unknown outcome cannot be taken for a duplicate.
func (b *backlog) send(ctx context.Context, send sendFunc) (string, error) {
	body := b.body(len(b.messages))
	b.messages[body] = uncertain
	if err := send(ctx, body); err != nil {
		return body, fmt.Errorf("sending: %w", err)
	}
	b.messages[body] = pending
	return body, nil
}

// flow is a producer and a consumer that are connected.
type flow struct {
	send    sendFunc
	receive receiveFunc
}

func (b *backlog) open(s *session) (f flow, err error) {
	if f.receive, err = b.receiver(s); err != nil {
		return f, fmt.Errorf("opening a consumer: %w", err)
	}
	if f.send, err = b.sender(s); err != nil {
		return f, fmt.Errorf("opening a producer: %w", err)
	}
	return f, nil
}

// drain receives all pending messages in a new session.
func (b *backlog) drain(ctx context.Context, e endpoint) error {
	var received []string
	var f flow
	err := e.with(ctx, func(s *session) (err error) {
		f, err = b.open(s)
		if err == nil {
			received, err = b.roundTrip(ctx, f)
		}
		return err
	})
	if err == nil {
		for _, body := range received {
			b.messages[body] = acknowledged
		}
	} else if f.receive != nil {
		b.consumerLost()
	}
	return err
}

// roundTrip sends a message, and receives until that one and all earlier ones have arrived.
func (b *backlog) roundTrip(ctx context.Context, f flow) (received []string, err error) {
	last, err := b.send(ctx, f.send)
	if err == nil {
		received, err = b.receive(ctx, f, last, silence)
	}
	for err == nil && b.firstPending() != "" {
		var more []string
		more, err = b.receive(ctx, f, b.firstPending(), undelivered)
		received = append(received, more...)
	}
	return received, err
}

// receive returns all that arrives up to a pending message. If that message does not come, the error names a loss.
func (b *backlog) receive(ctx context.Context, f flow, body, loss string) (received []string, _ error) {
	if loss == b.listedLoss {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lossWait)
		defer cancel()
	}
	for b.messages[body] == pending {
		bodies, err := f.receive(ctx)
		received = append(received, bodies...)
		wrong := b.record(bodies)
		switch {
		case wrong != nil:
			return received, wrong
		case ctx.Err() != nil && len(bodies) == 0:
			return received, fmt.Errorf("%s, such as %s (%v)", loss, body, err)
		case err != nil:
			return received, fmt.Errorf("receiving: %w", err)
		}
	}
	return received, nil
}

// firstPending returns the oldest message that must still be delivered, or "".
func (b *backlog) firstPending() string {
	for number := range len(b.messages) {
		if body := b.body(number); b.messages[body] == pending {
			return body
		}
	}
	return ""
}

// record checks deliveries against what has happened to the messages so far.
func (b *backlog) record(bodies []string) error {
	for _, body := range bodies {
		switch status, known := b.messages[body]; {
		case !known:
			return permanent{fmt.Errorf("a message that this backlog should not have was delivered: %q", body)}
		case status == acknowledged:
			return permanent{fmt.Errorf("%s, such as %s", redelivered, body)}
		case status == forbidden:
			return permanent{fmt.Errorf("a message was stored without permission: %s", body)}
		case status == pending && b.order != anyOrder && body != b.firstPending():
			return permanent{fmt.Errorf("%s, such as %s, which %s has overtaken", undelivered, b.firstPending(), body)}
		}
		b.messages[body] = uncertain
	}
	return nil
}

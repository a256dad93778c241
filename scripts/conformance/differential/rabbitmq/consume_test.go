package rabbitmq

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

type consumer struct{ cancelled atomic.Bool } // by the client

// drainMax bounds the verb drain.
const drainMax = 100

// get is the verb "get QUEUE [auto-ack=true] [tags=true]".
func (ch *channel) get(call harness.Call) ([]string, error) {
	d, ok, err := ch.Get(ch.session.resolve(call.Arg(0)), call.Bool("auto-ack"))
	if err != nil {
		return nil, err
	}
	if !ok {
		return []string{"empty"}, nil
	}
	return []string{fmt.Sprintf("%s left=%d", ch.receive(call.Step, d), d.MessageCount)}, nil
}

// drain is the verb "drain QUEUE". It gets and acknowledges messages until the queue is empty.
func (ch *channel) drain(call harness.Call) (lines []string, _ error) {
	for range drainMax {
		d, ok, err := ch.Get(ch.session.resolve(call.Arg(0)), true)
		if !ok {
			return lines, err
		}
		lines = append(lines, describeMessage(d))
	}
	return lines, nil
}

// receive notes a delivery that a step has asked for, and describes it.
func (ch *channel) receive(step harness.Step, d amqp.Delivery) string {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.received = append(ch.received, d)
	if !step.Bool("auto-ack") {
		ch.unacked = append(ch.unacked, d)
	}
	if step.Bool("tags") {
		return fmt.Sprintf("%s tag=%d", describeMessage(d), d.DeliveryTag)
	}
	return describeMessage(d)
}

// consume is the verb "consume QUEUE [tag=TAG] [prefetch=N] [auto-ack=true] [exclusive=true] [no-local=true]
// [tags=true] ARGUMENTS". The default tag is the queue's name. The verb see reports the deliveries.
func (ch *channel) consume(call harness.Call) ([]string, error) {
	if prefetch := call.Int("prefetch", -1); prefetch >= 0 {
		if err := ch.Qos(prefetch, 0, false); err != nil {
			return nil, err
		}
	}
	tag := cmp.Or(call.Option("tag"), call.Arg(0))
	if old := ch.consumers[tag]; old != nil {
		old.cancelled.Store(true) // the client ends it, whatever the server answers
	}
	deliveries, err := ch.Consume(ch.session.resolve(call.Arg(0)), tag, call.Bool("auto-ack"), call.Bool("exclusive"),
		call.Bool("no-local"), false, arguments(call.Step))
	if err != nil {
		return nil, err
	}
	k, source := &consumer{}, ch.name+"/"+tag
	ch.consumers[tag] = k
	go func() {
		for d := range deliveries {
			ch.session.inbox.add(source, ch.receive(call.Step, d))
		}
		if !k.cancelled.Load() && !ch.IsClosed() {
			ch.session.inbox.add(source, "cancelled")
		}
	}()
	return nil, nil
}

// cancel is the verb "cancel TAG".
func (ch *channel) cancel(call harness.Call) ([]string, error) {
	if k := ch.consumers[call.Arg(0)]; k != nil {
		k.cancelled.Store(true)
	}
	return nil, ch.Cancel(call.Arg(0), false)
}

// qos is the verb "qos count=N [size=N] [global=true]".
func (ch *channel) qos(call harness.Call) ([]string, error) {
	return nil, ch.Qos(call.Int("count", 0), call.Int("size", 0), call.Bool("global"))
}

// settle is the verbs "ack|nack|reject [BODY|last] [multiple=true] [requeue=true] [tag=N]". By default it settles the
// channel's oldest unacknowledged message.
func (ch *channel) settle(call harness.Call) ([]string, error) {
	multiple, requeue := call.Bool("multiple") && call.Verb != "reject", call.Bool("requeue")
	tag, ok := ch.takeTag(call.Step, multiple)
	var err error
	switch {
	case !ok:
		return []string{"no such message"}, nil
	case call.Verb == "ack":
		err = ch.Ack(tag, multiple)
	case call.Verb == "nack":
		err = ch.Nack(tag, multiple, requeue)
	default:
		err = ch.Reject(tag, requeue)
	}
	if err != nil {
		return nil, err
	}
	return nil, ch.sync()
}

func (ch *channel) takeTag(step harness.Step, multiple bool) (uint64, bool) {
	if tag := step.Int("tag", -1); tag >= 0 {
		return uint64(tag), true
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	slices.SortFunc(ch.unacked, func(a, b amqp.Delivery) int { return cmp.Compare(a.DeliveryTag, b.DeliveryTag) })
	which := step.Arg(0)
	at := slices.IndexFunc(ch.unacked, func(d amqp.Delivery) bool { return which == "" || string(d.Body) == which })
	if which == "last" {
		at = len(ch.unacked) - 1
	}
	if at < 0 {
		return 0, false
	}
	tag, from := ch.unacked[at].DeliveryTag, at
	if multiple {
		from = 0
	}
	ch.unacked = slices.Delete(ch.unacked, from, at+1)
	return tag, true
}

// recover is the verb "recover [requeue=false]".
func (ch *channel) recover(call harness.Call) ([]string, error) {
	ch.forgetUnacked()
	//lint:ignore SA1019 Clients still send basic.recover, so it is compared.
	return nil, ch.Recover(call.Option("requeue") != "false")
}

func (ch *channel) forgetUnacked() {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.unacked = nil
}

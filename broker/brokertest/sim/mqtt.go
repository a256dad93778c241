package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// mqttWork has devices that move between brokers, often in the middle of an exchange. It checks these rules:
//
//   - A persistent session is never lost.
//   - A QoS 2 subscriber gets the messages of a QoS 2 publisher exactly once and in order.
//   - A shared subscription gets each of them at least once.
//   - Each lost connection causes exactly one will, also when its broker dies.
//   - A new subscription gets the last acknowledged retained message, and what is published after it has returned.
//   - Everything that a client ID does has one order: see mqttOrder.
//   - A restored cluster resumes a session with its whole backlog, and has the retained messages.
type mqttWork struct {
	stop    atomic.Bool
	running atomic.Int32 // publishers
	turn    atomic.Int64
	// These have "topic payload" as keys.
	expected, once, shared sync.Map
	order                  mqttOrder
}

const willsTopic = "once/wills"

func withMQTT(p Plan) Plan {
	p.MQTT, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"MQTT messages", "MQTT wills", "resumed sessions", "retained messages", "new subscriptions",
		"MQTT handovers"}
	return p
}

func numberedMessage(topic string, n int, qos byte, retain bool) mqtt.Message {
	return mqtt.Message{Topic: topic, Payload: []byte(strconv.Itoa(n)), QoS: qos, Retain: retain}
}

func messageKey(m *mqtt.Message) string { return m.Topic + " " + string(m.Payload) }

func (r *run) mqttBroker() *broker.Broker {
	nodes := r.c.Members()
	return nodes[int(r.mqtt.turn.Add(1))%len(nodes)].serving()
}

func (r *run) startMQTT() error {
	if !r.plan.MQTT {
		return nil
	}
	w := &r.mqtt
	share := func(m *mqtt.Message) { w.shared.Store(messageKey(m), true) }
	for i, s := range []struct {
		filter string
		qos    byte
		handle func(*mqtt.Message)
	}{{"once/#", 2, nil}, {"once/#", 2, r.exactlyOnce(&w.once)}, {"$share/g/once/+", 1, share},
		{"$share/g/once/+", 1, share}, {orderTopic, 2, w.order.receive}} {
		d := newDevice(fmt.Sprint("subscriber-", i), mqtt.NeverExpires)
		err := r.eventually(groupWithin, func(ctx context.Context) error {
			if err := d.subscribe(ctx, r.mqttBroker(), s.filter, s.qos); err != nil {
				return err
			}
			return d.publish(ctx, numberedMessage("kept", 1, 1, true))
		})
		if d.drop(); err != nil {
			return err
		}
		if s.handle != nil { // the first subscriber stays offline
			r.work.wg.Go(func() { r.consumeMQTT(d, s.handle) })
		}
	}
	for _, loop := range []func(){func() { r.publishOnce("once/a") }, func() { r.publishOnce("once/b") }, r.loseDevices,
		r.probeSubscriptions, r.roam} {
		w.running.Add(1)
		r.work.wg.Go(func() {
			defer w.running.Add(-1)
			loop()
		})
	}
	return nil
}

func (r *run) mqttGoesOn(pause time.Duration, round int) bool {
	return !r.mqtt.stop.Load() && r.work.taper(pause, round) == nil
}

func (r *run) exactlyOnce(seen *sync.Map) func(*mqtt.Message) {
	last := map[string]int{}
	return func(m *mqtt.Message) {
		n, _ := strconv.Atoi(string(m.Payload))
		if _, twice := seen.LoadOrStore(messageKey(m), true); twice || m.Topic != willsTopic && n != last[m.Topic]+1 {
			r.problem("MQTT message %s follows %d; repeated: %t", messageKey(m), last[m.Topic], twice)
		}
		last[m.Topic] = n
	}
}

func (r *run) consumeMQTT(d *device, handle func(*mqtt.Message)) {
	defer d.drop()
	for n := 0; sleep(r.work.ctx, 30*milli) == nil; {
		ctx, cancel := context.WithTimeout(r.work.ctx, 3*time.Second)
		if d.connect(ctx, r.mqttBroker()) == nil {
			if r.checked("resumed sessions", 1); !d.Present() {
				r.problem("the session of %s is lost", d.request.ClientID)
			}
			_ = d.receive(ctx, func(p mqtt.Delivery) bool {
				handle(p.Message)
				n++
				return n%17 != 0
			})
		}
		cancel()
	}
}

func (r *run) publishOnce(topic string) {
	d := newDevice(topic, mqtt.NeverExpires)
	defer d.drop()
	connected, unreleased := false, false
	for n, round := 1, 0; r.mqttGoesOn(10*milli, n); round++ {
		patience := 2 * time.Second
		if round%7 == 6 {
			patience = time.Duration(round%5) * milli
		}
		ctx, cancel := context.WithTimeout(r.work.ctx, patience)
		m := numberedMessage(topic, n, 2, false)
		if !connected {
			connected = d.connect(ctx, r.mqttBroker()) == nil
		} else if unreleased {
			connected = d.release(ctx) == nil
			unreleased = !connected
		} else if connected = d.publish(ctx, m) == nil; connected {
			r.mqtt.expected.Store(messageKey(&m), "MQTT messages")
			n, unreleased = n+1, true
		}
		cancel()
	}
}

// loseDevices keeps a few connections open, so that some are on a broker when it dies.
func (r *run) loseDevices() {
	var open []*device
	for n := 1; r.mqttGoesOn(150*milli, n); n++ {
		d := newDevice(fmt.Sprint("lost-", n), uint32(n%3))
		d.request.Will, d.request.WillDelay = new(numberedMessage(willsTopic, n, 2, false)), uint32(n%2)
		if r.plan.clockJumps() { // a delay that begins on a clock that is ahead would outlast the run
			d.request.WillDelay = 0
		}
		ctx, cancel := context.WithTimeout(r.work.ctx, 2*time.Second)
		if d.connect(ctx, r.mqttBroker()) == nil {
			r.mqtt.expected.Store(messageKey(d.request.Will), "MQTT wills")
		}
		cancel()
		if open = append(open, d); len(open) > 6 {
			open[0].drop()
			open = open[1:]
		}
	}
	for _, d := range open {
		d.drop()
	}
}

// probeSubscriptions waits for its messages without a timeout, so endMQTT reports a lost one.
func (r *run) probeSubscriptions() {
	ctx, writer, reader := r.work.ctx, newDevice("writer", 0), newDevice("reader", 0)
	defer writer.drop()
	defer reader.drop()
	for n := 1; r.mqttGoesOn(100*milli, n); n++ {
		retained, live := numberedMessage("probe/retained", n, 1, true), numberedMessage("probe/live", n, 1, false)
		if writer.connect(ctx, r.mqttBroker()) != nil || writer.publish(ctx, retained) != nil ||
			reader.subscribe(ctx, r.mqttBroker(), "probe/+", 1) != nil || writer.publish(ctx, live) != nil {
			continue
		}
		first := true
		err := reader.receive(ctx, func(p mqtt.Delivery) bool {
			if first {
				if r.checked("retained messages", 1); !p.Retain || messageKey(p.Message) != messageKey(&retained) {
					r.problem("a subscription began with %s, not with %s", messageKey(p.Message), messageKey(&retained))
				}
			}
			first = false
			return messageKey(p.Message) != messageKey(&live)
		})
		if err == nil {
			r.checked("new subscriptions", 1)
		}
	}
}

func (r *run) endMQTT() error {
	if !r.plan.MQTT {
		return nil
	}
	w := &r.mqtt
	w.stop.Store(true)
	err := r.eventually(2*groupWithin, func(context.Context) error {
		if w.running.Load() > 0 {
			return errors.New("a device still waits for a reply or a message")
		}
		for key := range w.expected.Range {
			_, once := w.once.Load(key)
			if _, shared := w.shared.Load(key); !once || !shared {
				return fmt.Errorf("%s reached its subscriber: %t; the shared subscription: %t", key, once, shared)
			}
		}
		return w.order.missing()
	})
	r.checkMQTTOrder()
	for _, kind := range w.expected.Range {
		r.checked(kind.(string), 1)
	}
	return err
}

func (r *run) checkRestoredMQTT(b *broker.Broker) error {
	if !r.plan.MQTT {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	d, handle := newDevice("subscriber-0", mqtt.NeverExpires), r.exactlyOnce(&sync.Map{})
	defer d.drop()
	if err := d.subscribe(ctx, b, "kept", 1); err != nil {
		return err
	}
	r.checked("restored sessions", 1)
	missing := map[string]bool{"kept": true, "once/end": true}
	return cmp.Or(d.publish(ctx, numberedMessage("once/end", 1, 2, false)), d.receive(ctx, func(p mqtt.Delivery) bool {
		handle(p.Message)
		delete(missing, p.Message.Topic)
		return len(missing) > 0
	}))
}

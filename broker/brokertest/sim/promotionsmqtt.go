package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/proto/record"
)

// movingDevice subscribes with QoS 2 to a topic that is switched over and back, and tries the brokers of both clusters
// in turn. The rules:
//
//   - Its session is never lost.
//   - It gets the committed records exactly once, in order, and up to the end of the log.
type movingDevice struct {
	*device
	p      *promoted
	turn   int
	values []string
}

// startMovingDevice returns when both clusters have the session. Before that, the target would create another.
func (p *promoted) startMovingDevice() error {
	d := &movingDevice{device: newDevice("moving", mqtt.NeverExpires), p: p}
	err := p.r.eventually(groupWithin, func(ctx context.Context) error {
		return d.subscribe(ctx, d.nextBroker(east), mqtt.NamedPrefix+p.tp.Topic, 2)
	})
	d.drop()
	if err != nil {
		return err
	}
	p.device = d
	return p.r.eventually(groupWithin, func(ctx context.Context) error {
		b := d.nextBroker(west)
		if b == nil {
			return errors.New("the broker is down")
		}
		page, err := mqtt.ListSessions(ctx, b, mqtt.ListRequest{})
		if err == nil && len(page.Sessions) == 0 {
			return errors.New("the mirror has not copied the MQTT session")
		}
		return err
	})
}

func (d *movingDevice) nextBroker(s side) *broker.Broker {
	nodes := d.p.clusters[s].Members()
	d.turn++
	return nodes[d.turn%len(nodes)].serving()
}

// consume stays with a cluster until that refuses the device.
func (d *movingDevice) consume(ctx context.Context) {
	defer d.drop()
	for s := east; sleep(ctx, 30*milli) == nil; {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		if d.connect(attempt, d.nextBroker(s)) != nil {
			s = s.other()
		} else if !d.Present() {
			d.p.r.problem("%s has lost the MQTT session", s)
		} else {
			_ = d.receive(attempt, d.note) // the next connection resumes
		}
		cancel()
	}
}

func (d *movingDevice) note(p mqtt.Delivery) bool {
	d.values = append(d.values, string(p.Message.Payload))
	return true
}

// check accepts nil, and runs after the workload has stopped. The subscription is older than the first record.
func (d *movingDevice) check(log sideLog) error {
	if d == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	d.consume(ctx)
	last := record.Offset(-1)
	for _, value := range d.values {
		offset, ok := log[value]
		if !ok || offset <= last {
			return fmt.Errorf("the MQTT device got %s after offset %d; the log has it: %t, at %d", value, last, ok, offset)
		}
		last = offset
	}
	if len(d.values) != len(log) {
		return fmt.Errorf("the MQTT device has %d of %d records", len(d.values), len(log))
	}
	d.p.r.checked("MQTT messages across switchovers", len(log))
	return nil
}

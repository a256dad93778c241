package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	orderTopic = "order"
	// Connection n publishes the numbers from n*visitNumbers on. The last of its numbers is its will.
	visitNumbers = 10
	// evictionTime is less than any broker has to hand over a session.
	evictionTime = 1500 * milli
)

// mqttOrder has one client ID that goes from broker to broker without waiting for acknowledgements. Each connection
// mixes plain and retained messages, and has more of them in its socket when the next connection arrives. Unless a
// connection took long enough to be evicted, these rules hold:
//
//   - Its messages, and then its will, come before everything of later connections.
//   - The takeover refuses none of its messages.
//   - If it ends with DISCONNECT, it leaves no will.
type mqttOrder struct {
	mu       sync.Mutex
	visits   map[int]*visit // the connections that were accepted
	received []int
}

// visit is one connection.
type visit struct {
	began        time.Time
	orderly      bool // it ends with DISCONNECT
	succeeded    bool // the next connection was accepted within evictionTime
	acknowledged []int
	refused      bool // a message failed because of a takeover
}

func (o *mqttOrder) locked(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

func (o *mqttOrder) receive(m *mqtt.Message) {
	n, _ := strconv.Atoi(string(m.Payload))
	o.locked(func() { o.received = append(o.received, n) })
}

func (r *run) roam() {
	o, d := &r.mqtt.order, newDevice("roamer", 0)
	defer d.drop()
	o.locked(func() { o.visits = map[int]*visit{} })
	for n := 1; r.mqttGoesOn(60*milli, n); n++ {
		b, first := r.mqttBroker(), n*visitNumbers
		if b == nil || b.Metadata(nil).Level < feature.MQTTOrder {
			continue
		}
		v := &visit{began: time.Now(), orderly: n%2 == 0}
		published := make(chan struct{})
		d.request.Will = new(numberedMessage(orderTopic, first+visitNumbers-1, 2, false))
		d.finish = func(s mqtt.Session) mqtt.Disconnect {
			<-published
			o.publish(s, v, first+4)
			return mqtt.Disconnect{DiscardWill: v.orderly}
		}
		ctx, cancel := context.WithTimeout(r.work.ctx, 4*time.Second)
		if d.connect(ctx, b) == nil {
			o.accept(n, v)
			o.publish(d.Session, v, first)
		}
		close(published)
		cancel()
	}
}

func (o *mqttOrder) accept(n int, v *visit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.visits[n] = v
	if previous := o.visits[n-1]; previous != nil {
		previous.succeeded = time.Since(previous.began) < evictionTime
	}
}

func (o *mqttOrder) publish(s mqtt.Session, v *visit, first int) {
	for n := first; n < first+4; n++ {
		s.Publish(new(numberedMessage(orderTopic, n, 2, n%7 == 0)), uint16(1+n%visitNumbers), func(err error) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if err == nil {
				v.acknowledged = append(v.acknowledged, n)
			} else if errors.Is(err, mqtt.ErrTakenOver) {
				v.refused = true
			}
		})
	}
}

// missing names a message or will that has yet to arrive.
func (o *mqttOrder) missing() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n, v := range o.visits {
		expected := slices.Clone(v.acknowledged)
		if !v.orderly {
			expected = append(expected, (n+1)*visitNumbers-1)
		}
		for _, number := range expected {
			if !slices.Contains(o.received, number) {
				return fmt.Errorf("message %d of the roaming device has not arrived", number)
			}
		}
	}
	return nil
}

func (r *run) checkMQTTOrder() {
	o, last := &r.mqtt.order, 0
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, n := range o.received {
		v, isWill := o.visits[n/visitNumbers], n%visitNumbers == visitNumbers-1
		if v == nil {
			continue
		}
		inTime := v.succeeded && slices.Contains(v.acknowledged, n)
		if n <= last && (isWill || inTime) {
			r.problem("message %d of the roaming device follows %d", n, last)
		}
		if isWill && v.orderly && v.succeeded {
			r.problem("will %d was published after a DISCONNECT", n)
		}
		last = max(last, n)
	}
	for n, v := range o.visits {
		if !v.succeeded {
			continue
		}
		r.checked("MQTT handovers", 1)
		if v.refused {
			r.problem("the takeover of connection %d dropped its messages", n)
		}
	}
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each broker has these idle clients. They send only heartbeats, and never connect again.
const (
	idleKafka     = "idle Kafka client"
	idleAMQP      = "idle AMQP client"
	idleMQTT      = "idle MQTT client"
	idleWithQueue = "idle AMQP client with an exclusive queue"
	idleWithWill  = "idle MQTT client with a will"
)

const (
	// exclusiveMessages is the number of confirmed messages in each exclusive queue.
	exclusiveMessages = 3
	// willWithin is longer than any lease.
	willWithin = time.Minute
	// A fault lets a lease expire after these times at the earliest. The manual counts from the last renewal, which may
	// have come 1 s before the fault.
	amqpLeaseMin, mqttLeaseMin = 15*second - second, 20*second - second
)

type idleQueue struct {
	home    *Node
	channel *amqp.Channel
	name    string
}

func disconnected(kind string, n *Node) string {
	return fmt.Sprintf("the %s on broker %d was disconnected", kind, n.ID)
}

func willPublished(n *Node) string {
	return fmt.Sprintf("the will on broker %d had been published", n.ID)
}

func queueLost(n *Node) string {
	return fmt.Sprintf("the exclusive queue on broker %d had lost confirmed messages", n.ID)
}

func willTopic(n *Node) string { return fmt.Sprint("probed/wills/", n.ID) }

func (o *observer) connectIdleClients(n *Node) error {
	if _, err := o.connectAMQP(n, idleAMQP); err != nil {
		return err
	}
	will := &paho.WillMessage{Topic: willTopic(n), QoS: 1, Retain: true, Payload: []byte("gone")}
	for kind, will := range map[string]*paho.WillMessage{idleMQTT: nil, idleWithWill: will} {
		if _, err := o.connectMQTT(n, kind, will); err != nil {
			return err
		}
	}
	return errors.Join(o.fillExclusiveQueue(n), o.connectKafka(n))
}

func (o *observer) dial(n *Node, port int) (net.Conn, error) {
	socket, err := o.r.c.Net.Dial(o.ctx, proberHost, n.addr(port))
	if err == nil {
		context.AfterFunc(o.ctx, func() { _ = socket.Close() })
	}
	return socket, err
}

// connectKafka uses no client library, because those hide a disconnection.
func (o *observer) connectKafka(n *Node) error {
	socket, err := o.dial(n, kafkaPort)
	if err != nil {
		return err
	}
	o.wg.Go(func() {
		_, err := io.Copy(io.Discard, socket)
		o.lose(disconnected(idleKafka, n), time.Now(), errors.Join(errDisconnected, err))
	})
	_, err = socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.MetadataRequest{Version: 4}, 1))
	return err
}

func (o *observer) connectAMQP(n *Node, kind string) (*amqp.Channel, error) {
	socket, err := o.dial(n, amqpPort)
	if err != nil {
		return nil, err
	}
	ch, err := openChannel(socket)
	if err != nil {
		return nil, err
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	o.wg.Go(func() {
		cause := <-closed
		if cause != nil && strings.Contains(cause.Reason, "lost contact with its cluster") {
			o.noteExpiry(kind, n, amqpLeaseMin)
		}
		o.lose(disconnected(kind, n), time.Now(), cause)
	})
	return ch, nil
}

func (o *observer) fillExclusiveQueue(n *Node) error {
	ch, err := o.connectAMQP(n, idleWithQueue)
	if err != nil {
		return err
	}
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return err
	}
	o.queues = append(o.queues, idleQueue{n, ch, q.Name})
	err = ch.Confirm(false)
	for i := range exclusiveMessages {
		err = errors.Join(err, publishConfirmed(o.ctx, ch, q.Name, fmt.Append(nil, i)))
	}
	return err
}

func (o *observer) checkQueues() {
	for _, q := range o.queues {
		for i := range exclusiveMessages {
			got, _, err := q.channel.Get(q.name, true)
			if string(got.Body) != fmt.Sprint(i) {
				o.lose(queueLost(q.home), time.Now(), err)
				break
			}
			o.r.checked("messages of exclusive queues", 1)
		}
	}
}

func (o *observer) connectMQTT(n *Node, kind string, will *paho.WillMessage) (*paho.Client, error) {
	socket, err := o.dial(n, mqttPort)
	if err != nil {
		return nil, err
	}
	lose := func(cause any) { o.lose(disconnected(kind, n), time.Now(), cause) }
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(socket), PacketTimeout: willWithin,
		OnClientError: func(err error) { lose(err) },
		OnServerDisconnect: func(d *paho.Disconnect) {
			if d.ReasonCode == packets.DisconnectServerBusy {
				o.noteExpiry(kind, n, mqttLeaseMin)
			}
			lose(d.Packet().Reason())
		}})
	_, err = c.Connect(o.ctx,
		&paho.Connect{ClientID: fmt.Sprint(kind, n.ID), CleanStart: true, KeepAlive: 60, WillMessage: will})
	return c, err
}

// noteExpiry is for a client that was told of the end of its broker's lease. A broker that sends a client elsewhere
// only closes the connection.
func (o *observer) noteExpiry(kind string, n *Node, leaseMin time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.began.IsZero() || time.Since(o.began) < leaseMin {
		return
	}
	o.expired[n] = append(o.expired[n], disconnected(kind, n))
	switch kind {
	case idleWithWill:
		o.expired[n] = append(o.expired[n], willPublished(n))
	case idleWithQueue:
		o.expired[n] = append(o.expired[n], queueLost(n))
	}
}

// checkWills notes the wills that were published, and those that were due in vain. They are retained messages.
func (o *observer) checkWills() error {
	nodes := o.r.c.Members()
	c, err := o.connectMQTT(nodes[0], "reader of wills", nil)
	if err != nil {
		return err
	}
	var topics sync.Map
	c.AddOnPublishReceived(func(r paho.PublishReceived) (bool, error) {
		topics.Store(r.Packet.Topic, true)
		return true, nil
	})
	_, err = c.Subscribe(o.ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "probed/wills/#"}}})
	if err != nil {
		return err
	}
	published := func(n *Node) bool {
		_, found := topics.Load(willTopic(n))
		return found
	}
	due := func(n *Node) bool { return !published(n) && o.hasLost(disconnected(idleWithWill, n)) }
	time.Sleep(watchEvery)
	for end := time.Now().Add(willWithin); slices.ContainsFunc(nodes, due) && time.Now().Before(end); {
		time.Sleep(watchEvery)
	}
	for _, n := range nodes {
		switch {
		case published(n):
			o.lose(willPublished(n), time.Now(), willTopic(n))
		case due(n):
			o.lose(fmt.Sprintf("the will on broker %d was due, and is lost", n.ID), time.Now(), willTopic(n))
		}
	}
	return nil
}

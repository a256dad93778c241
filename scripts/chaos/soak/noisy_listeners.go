package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

// noisyListener says how to occupy one listener of the first broker.
type noisyListener struct {
	name, addr string
	// login makes the connection count for the tenant. announce begins a large request, which is never finished.
	login, announce string
}

func bigEndian(n uint32) string { return string(binary.BigEndian.AppendUint32(nil, n)) }

// sized puts the length in front of a string.
func sized(s string) string { return bigEndian(uint32(len(s))) + s }

// addrOf returns the address of a broker's listener.
func (n *noisyTenant) addrOf(listener string, broker int) string {
	switch listener {
	case "kafka":
		return n.procs.KafkaAddrs()[broker]
	case "console":
		return n.procs.MetricsAddr(broker)
	}
	return n.addrs[listener][broker]
}

func (n *noisyTenant) listeners() []noisyListener {
	web := func(name, path string, bytes int) noisyListener {
		head := "POST " + path + " HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: "
		return noisyListener{name, n.addrs[name][0], head + "2\r\n\r\n{}", fmt.Sprint(head, bytes, "\r\n\r\n{")}
	}
	raw := func(name, login, announce string) noisyListener {
		return noisyListener{name, n.addrs[name][0], login, announce}
	}
	amqpFrame := func(kind, channel byte, payload string) string {
		return string([]byte{kind, 0, channel}) + sized(payload) + "\xce"
	}
	return []noisyListener{
		{"kafka", n.procs.KafkaAddrs()[0], sized("\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"), // ApiVersions
			bigEndian(8<<20) + "\x00\x00\x00\x07\x00\x00\x00\x02\xff\xff"}, // Produce
		raw("stomp", stomp.Login(noisyUser, n.password, ""),
			"SEND\ndestination:/topic/noise\ncontent-length:4000000\n\n"),
		web("http", "/v1/topics/"+noisyTopic+"/records", 1<<20),
		raw("amqp", "AMQP\x00\x00\x09\x01"+
			amqpFrame(1, 0, "\x00\x0a\x00\x0b"+sized("")+"\x08EXTERNAL"+sized("")+"\x05en_US")+ // connection.start-ok
			amqpFrame(1, 0, "\x00\x0a\x00\x1f\x00\x01"+bigEndian(4096)+"\x00\x00")+ // connection.tune-ok
			amqpFrame(1, 0, "\x00\x0a\x00\x28\x01/\x00\x00"), // connection.open
			amqpFrame(1, 1, "\x00\x14\x00\x0a\x00")+ // channel.open
				amqpFrame(1, 1, "\x00\x3c\x00\x28\x00\x00\x00\x01q\x00")+ // basic.publish
				amqpFrame(2, 1, "\x00\x3c\x00\x00"+bigEndian(0)+bigEndian(4<<20)+"\x00\x00")),
		raw("pulsar", string(pulsar.Frame(pulsarLogin(noisyUser, n.password))), bigEndian(1<<20)+bigEndian(16)),
		web("sqs", "/", 4<<20),
		raw("mqtt", "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", "\x30\x80\x80\x3c"), // CONNECT; PUBLISH of 960 KiB
		web("registry", "/subjects/noise/versions", 1<<20),
		raw("openwire", string(openwire.Login(noisyUser, n.password, "")), bigEndian(4<<20)+"\x18"),
		web("kinesis", "/", 4<<20),
		web("pubsub", "/v1/projects/soak/topics/"+noisyTopic+":publish", 4<<20),
		web("pulsar-http", "/admin/v2/persistent/public/default/"+noisyTopic+"/deduplicationEnabled", 1<<20),
		web("rabbitmq-http", "/api/definitions", 1<<20),
		{"console", n.addrOf("console", 0), "GET /topics HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n",
			"POST /produce HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/x-www-form-urlencoded\r\n" +
				"Content-Length: 4000000\r\n\r\nvalue="},
	}
}

// pushListeners keeps unfinished requests open at all listeners. It fills the connections of one listener after the
// other, with and without a login, so a short run reaches only some of them. At times it fills all at once.
func (n *noisyTenant) pushListeners() {
	all := n.listeners()
	n.connections = n.counter("connections")
	for i, l := range all {
		stagger := time.Duration(i+1) * 500 * time.Millisecond
		n.push("unfinished "+l.name+" requests", stagger, func(ctx context.Context, _ int) error {
			return n.occupy(ctx, l.addr, 6, l.login+l.announce, 15*time.Second)
		})
	}
	n.loop(time.Second, func(i int) error { // a slow machine may not finish a round
		l := all[(int(n.seed%uint64(len(all)))+i)%len(all)]
		err := n.occupy(n.ctx, l.addr, 2100, l.login, 3*time.Second)
		if i%4 == 2 {
			err = errors.Join(err, n.fillAll(all))
		}
		if err != nil && n.ctx.Err() == nil {
			n.clientErrors.add(fmt.Errorf("%s logins: %w", l.name, err))
		}
		return nil
	})
	n.push("listeners filled without logins", time.Second, func(ctx context.Context, i int) error {
		return n.occupy(ctx, all[i%len(all)].addr, 400, "", 3*time.Second)
	})
}

// fillAll takes more connections than one broker has for all of its listeners, and stays within each listener's limit.
func (n *noisyTenant) fillAll(all []noisyListener) error {
	var listeners errgroup.Group
	for _, l := range all {
		listeners.Go(func() error { return n.occupy(n.ctx, l.addr, 300, l.login, 5*time.Second) })
	}
	return listeners.Wait()
}

// tlsFor returns the configuration of a connection that sends a text.
func (n *noisyTenant) tlsFor(text string) *tls.Config {
	config := n.certificate.Clone()
	config.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest
	if strings.Contains(text, " HTTP/1.1\r\n") {
		config.NextProtos = []string{"http/1.1"}
	}
	return config
}

// occupy opens connections, sends a text on each, and closes them after a while. Without a text, it sends no TLS
// handshake either.
func (n *noisyTenant) occupy(ctx context.Context, addr string, count int, text string, hold time.Duration) error {
	ctx, closeAll := context.WithCancel(ctx)
	defer closeAll()
	dial := new(net.Dialer).DialContext
	if text != "" {
		dial = (&tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: n.tlsFor(text)}).DialContext
	}
	var dials errgroup.Group
	dials.SetLimit(1 + count/500)
	for range count {
		dials.Go(func() error {
			conn, err := dial(ctx, "tcp", addr)
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			n.connections.Add(1)
			_, err = io.WriteString(conn, text)
			return err
		})
	}
	err := dials.Wait()
	_ = measure.Pause(ctx, hold)
	return err
}

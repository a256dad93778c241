package stall

import (
	"bytes"
	"context"
	"fmt"
)

var stompPaths = []path{
	{listener: "stomp", name: "queue", create: amqpCreateQueue, send: stompSend("", true),
		receive: stompReceive("", "/queue/", "ack:client"), competing: true, stallSenders: true},
	{listener: "stomp", name: "websocket", create: amqpCreateQueue, send: stompSend("v12.stomp", false),
		receive: stompReceive("v12.stomp", "/queue/", "ack:auto"), competing: true, stallSenders: true},
	{listener: "stomp", name: "browse", create: amqpCreateQueue, receive: stompReceive("", "/queue/", "browser:true")},
	{listener: "stomp", name: "stream", receive: stompReceive("", "/queue/", "ack:client\nx-stream-offset:first")},
	{listener: "stomp", name: "topic", send: amqpSend("amq.topic"), receive: stompReceive("", "/topic/", "ack:auto"),
		live: true, tinyCount: 1000},
}

type stompConn struct{ *pushConn }

func (c stompConn) call(frames, answer string) {
	c.write(frames, "\n\n\x00")
	var frame []byte
	if c.err == nil {
		frame, c.err = c.in.ReadBytes(0)
	}
	c.require(bytes.HasPrefix(bytes.TrimSpace(frame), []byte(answer)), frame)
}

func stompDial(a *actor, subprotocol string) stompConn {
	c := stompConn{pushDial(a, a.addr("stomp"), subprotocol)}
	c.call("CONNECT\naccept-version:1.2\nhost:/", "CONNECTED")
	return c
}

func stompSend(subprotocol string, withLength bool) func(context.Context, *actor, [][]byte) error {
	return func(_ context.Context, a *actor, bodies [][]byte) error {
		c := stompDial(a, subprotocol)
		var frames []byte
		for _, body := range bodies {
			frames = fmt.Appendf(frames, "SEND\ndestination:/queue/%s\n", a.destination)
			if withLength {
				frames = fmt.Appendf(frames, "content-length:%d\n", len(body))
			}
			frames = fmt.Appendf(frames, "\n%s\x00", body)
		}
		c.write(frames)
		c.call("DISCONNECT\nreceipt:1", "RECEIPT")
		return c.err
	}
}

func stompReceive(subprotocol, prefix, headers string) func(context.Context, *actor) error {
	return func(_ context.Context, a *actor) error {
		c := stompDial(a, subprotocol)
		c.call("SUBSCRIBE\nid:1\nreceipt:1\nactivemq.prefetchSize:65535\ndestination:"+prefix+a.destination+"\n"+headers,
			"RECEIPT")
		return c.listen()
	}
}

package amqp

import (
	"bytes"
	"context"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

type badInput struct {
	frames []byte
	want   replyCode
}

func badInputs() map[string]badInput {
	deep := mq.Table{}
	for range 1000 {
		deep = mq.Table{"a": deep}
	}
	with := func(p mq.Properties) []byte { return append(announce(1, "q", 1, p), bodyFrame(1)...) }
	begun := announce(1, "q", 1, mq.Properties{})
	return map[string]badInput{
		"huge frame":        {[]byte("\x01\x00\x01\xff\xff\xff\xff"), frameError},
		"no end marker":     {[]byte("\x08\x00\x00\x00\x00\x00\x00x"), frameError},
		"unknown frame":     {beginFrame(nil, 9, 1).end(), frameError},
		"empty method":      {beginFrame(nil, frameMethod, 1).end(), frameError},
		"missing arguments": {newMethod(1, queueDelete).uint16(0).short("q").end(), frameError},
		"huge table":        {newMethod(1, queueDeclare).uint32(0).uint32(math.MaxUint32).end(), frameError},
		"deep arguments":    {declareFrame(deep), frameError},
		"deep headers":      {with(mq.Properties{Headers: deep}), frameError},
		"long body":         {slices.Concat(begun, bodyFrame(2)), frameError},
		"missing body":      {slices.Concat(begun, ackFrame(1)), unexpectedFrame},
		"stray body":        {bodyFrame(1), unexpectedFrame},
		"stray heartbeat":   {beginFrame(nil, frameHeartbeat, 1).end(), unexpectedFrame},
		"unknown method":    {newMethod(1, 77).end(), commandInvalid},
		"unopened channel":  {newMethod(2, txSelect).end(), channelError},
		"second open":       {openFrame(1), channelError},
		"too many channels": {openFrame(channelMax + 1), notAllowed},
		"immediate":         {newMethod(1, basicPublish).uint32(0).raw(2).end(), notImplemented},
		"huge body":         {announce(1, "q", math.MaxUint64, mq.Properties{}), preconditionFailed},
		"other user":        {with(mq.Properties{UserID: "admin"}), preconditionFailed},
		"expiration":        {with(mq.Properties{Expiration: "-1"}), preconditionFailed},
		"CC":                {with(mq.Properties{Headers: mq.Table{"CC": "q"}}), preconditionFailed},
		"no reply consumer": {with(mq.Properties{ReplyTo: mq.ReplyTo}), preconditionFailed},
		"replies with acks": {consumeFrame(mq.ReplyTo, ""), preconditionFailed},
		"unknown tag":       {ackFrame(1), preconditionFailed},
		"no transaction":    {newMethod(1, txCommit).end(), preconditionFailed},
		"no last queue":     {consumeFrame("", ""), notFound},
	}
}

func TestBadInput(t *testing.T) {
	for name, in := range badInputs() {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fixture) {
				c := f.connect("", 0)
				c.send(in.frames)
				if c.expectClose(in.want); in.want.soft {
					c.send(declareFrame(nil), newMethod(1, channelCloseOK).end(), openFrame(1))
					c.expect(channelOpenOK)
				}
			})
		})
	}
}

func TestHandshakeLimits(t *testing.T) {
	simulate(t, func(f *fixture) {
		nc := f.dial()
		_, _ = io.WriteString(nc, "AMQP\x01\x01\x00\x0a")
		if got, _ := io.ReadAll(nc); string(got) != header091 {
			t.Errorf("another version is answered with %q", got)
		}
		c := f.connectWith(greeting(strings.Repeat("x", loginFrameMax), 0))
		c.expect(connectionStart)
		c.expectClose(frameError)

		c, began := f.connectWith([]byte(header091)), time.Now()
		c.expect(connectionStart)
		if _, open := <-c.frames; open || time.Since(began) != server.LoginTimeout {
			t.Errorf("a silent client is closed after %s", time.Since(began))
		}
	})
}

func TestHeartbeatsWhileBlocked(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.resume = make(chan struct{})
		c := f.connect("", 2)
		c.send(confirmFrame, publishFrames("block", 1))
		c.expect(connectionBlocked)
		for range 100 {
			if got := <-c.frames; got.kind != frameHeartbeat {
				t.Fatalf("got %v", got)
			}
		}
		close(f.resume)
		c.expect(connectionUnblocked, basicAck)
		began := time.Now()
		for range c.frames {
		}
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("a silent client is closed after %s", took)
		}
	})
}

func TestMethodsSeeEarlierPublishesAndAcks(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.pending = make(chan mq.Publish, 1)
		f.failures.Store(20)
		c := f.connect("", 0)
		c.send(consumeFrame("q", "a"), ackFrame(2), publishFrames("pending", 1), declareFrame(nil))
		c.expect(basicConsumeOK, basicDeliver, basicDeliver, basicDeliver)
		if c.expectNoMethod(); f.failures.Load() != 20 {
			t.Error("the declare overtook the publish")
		}
		p := <-f.pending
		p.Publisher.Stored(p.Sequence, nil)
		if r := c.expect(queueDeclareOK); r.Short() != "q" || r.Uint32() != 1 {
			t.Error("the declare overtook the acknowledgement")
		}
	})
}

func TestFailedPublishIsReported(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.pending = make(chan mq.Publish, 1)
		fail := func(before, after []byte) *rawClient {
			c := f.connect("", 0)
			c.send(before, publishFrames("pending", 1), after)
			p := <-f.pending
			p.Publisher.Stored(p.Sequence, api.Errorf(api.CodeRequestTimedOut, "no quorum"))
			return c
		}
		fail(slices.Concat(confirmFrame, publishFrames("", 1)), nil).expect(basicReturn, basicAck, basicNack)
		fail(nil, nil).expectClose(internalError)
		fail(nil, newMethod(0, connectionClose).end()).expectClose(internalError)
		c := fail(newMethod(1, txSelect).end(), newMethod(1, txCommit).end())
		c.expect(txSelectOK)
		c.expectClose(preconditionFailed)
	})
}

func TestChannelPrefetch(t *testing.T) {
	for _, product := range []string{"any", "py-amqp"} {
		simulate(t, func(f *fixture) {
			c := f.connect(product, 0)
			c.send(qosFrame(2, true), consumeFrame("q", "a"), consumeFrame("q", "b"))
			c.expect(basicQosOK, basicConsumeOK, basicDeliver, basicDeliver, basicConsumeOK)
			c.expectNoMethod()
			c.send(ackFrame(1), qosFrame(3, true))
			c.expect(basicDeliver, basicQosOK, basicDeliver)
			c.expectNoMethod()
		})
	}
}

func TestShutdownConfirmsFirst(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.pending = make(chan mq.Publish, 1)
		c := f.connect("", 0)
		c.send(confirmFrame, publishFrames("pending", 1))
		p := <-f.pending
		go f.front.Stop(context.Background())
		c.expectNoMethod()
		p.Publisher.Stored(p.Sequence, nil)
		c.expect(basicAck)
		c.expectClose(connectionForced)
	})
}

func TestDeclaredSizesAreBounded(t *testing.T) {
	simulate(t, func(f *fixture) {
		huge := func(channel uint16) []byte { return announce(channel, "q", bodyMax, mq.Properties{}) }
		slow, other := f.connect("", 0), f.connect("", 0)
		slow.send(openFrame(2), openFrame(3), huge(1), huge(2), huge(3))
		slow.expect(channelOpenOK, channelOpenOK)
		slow.expectClose(preconditionFailed)
		other.send(huge(1))
		other.expect(connectionBlocked, connectionUnblocked)
		if _, open := <-slow.frames; open {
			t.Error("the client that holds the memory is still connected")
		}
	})
}

func TestClientThatDoesNotRead(t *testing.T) {
	simulate(t, func(f *fixture) {
		nc := f.dial()
		go func() { _, _ = io.CopyN(io.Discard, nc, 4096) }()
		flood := slices.Concat(greeting("", 0), bytes.Repeat(publishFrames("", 1000), 5000))
		if n, _ := nc.Write(flood); n > pushconn.BacklogMax+frameMax {
			t.Errorf("the server has taken %d bytes that it must return", n)
		}
	})
}

func TestGetWaitsForDeliveryMemory(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.front.Deliveries = server.NewServer(server.Config{Plan: memlimit.For(256 << 20)}).Deliveries
		_, all := f.front.Deliveries.Begin(f.t.Context(), math.MaxInt32)
		all.Enter(f.t.Context(), 0)
		c := f.connect("", 0)
		c.send(newMethod(1, basicGet).uint16(0).short("q").bit(true).end())
		c.expectNoMethod()
		all.Close()
		if c.expect(basicGetOK); !all.Enter(f.t.Context(), 0) {
			t.Error("the memory was not returned")
		}
	})
}

func FuzzConnection(f *testing.F) {
	for _, in := range badInputs() {
		f.Add(true, in.frames[:min(len(in.frames), 400)])
	}
	for m := range requests {
		f.Add(true, slices.Concat(declareFrame(nil), qosFrame(2, true), consumeFrame("q", "a"), newMethod(1, txSelect).end(),
			publishFrames("q", 3), ackFrame(1), newMethod(1, m).raw(make([]byte, 12)...).end()))
	}
	f.Add(false, slices.Concat(greeting("", 1), confirmFrame, publishFrames("", 3)))
	f.Fuzz(func(t *testing.T, greet bool, data []byte) {
		if greet {
			data = append(greeting("", 0), data...)
		}
		simulate(t, func(f *fixture) {
			nc := f.dial()
			go func() { _, _ = io.Copy(io.Discard, nc) }()
			_, _ = nc.Write(data)
			synctest.Wait()
		})
	})
}

func BenchmarkConfirmedPublish(b *testing.B) {
	const batch = 100
	c, frames := newFixture(b).connect("", 0), bytes.Repeat(publishFrames("queue", 1024), batch)
	c.send(confirmFrame)
	b.ReportAllocs()
	b.ResetTimer()
	for sent := batch; sent < b.N+batch; sent += batch {
		_, _ = c.Write(frames)
		for c.expect(basicAck).Uint64() < uint64(sent) {
		}
	}
}

func TestOverlappingWaitsBlockOnce(t *testing.T) {
	simulate(t, func(f *fixture) {
		f.pending = make(chan mq.Publish, 2)
		c := f.connect("", 0)
		c.send(confirmFrame, publishFrames("pending", 1), publishFrames("pending", 1))
		first, second := <-f.pending, <-f.pending
		first.Publisher.Blocked("low on disk")
		second.Publisher.Blocked("low on disk")
		c.expect(connectionBlocked)
		first.Publisher.Blocked("")
		c.expectNoMethod()
		second.Publisher.Blocked("")
		c.expect(connectionUnblocked)
	})
}

package amqp

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// fakeBroker gives each consumer three messages. The routing key of a publish selects what happens to it.
type fakeBroker struct {
	api.Broker
	mq.Topology
	mq.Consuming
	pending                                          chan mq.Publish // those with the key "pending"
	resume                                           chan struct{}   // for the key "block"
	connections, unwritten, acked, flushed, failures atomic.Int64
	prefetch                                         atomic.Int64 // of the last SetPrefetch
}

func (*fakeBroker) Busy() func()                      { return func() {} }
func (*fakeBroker) Throttled(api.Usage) time.Duration { return 0 }

func (*fakeBroker) DeleteQueue(context.Context, mq.DeleteQueue) (n int64, err error) { return }
func (*fakeBroker) PurgeReady(context.Context, mq.PurgeReady) (n int64, err error)   { return }
func (*fakeBroker) DeclareExchange(context.Context, mq.DeclareExchange) (_ struct{}, err error) {
	return
}
func (*fakeBroker) DeleteExchange(context.Context, mq.DeleteExchange) (_ struct{}, err error) { return }
func (*fakeBroker) AlterBinding(context.Context, mq.AlterBinding) (_ struct{}, err error)     { return }

func (b *fakeBroker) OpenConnection(context.Context, mq.ConnectionRequest) (mq.Connection, error) {
	b.connections.Add(1)
	return fakeHandle{b}, nil
}

// DeclareQueue reports the flushed acknowledgements as the number of messages.
func (b *fakeBroker) DeclareQueue(_ context.Context, req mq.DeclareQueue) (mq.QueueStatus, error) {
	if b.failures.Add(-1) >= 0 {
		return mq.QueueStatus{}, api.Errorf(api.CodeNotLeader, "not the leader")
	}
	return mq.QueueStatus{Queue: mq.Queue{QueueDefinition: req.QueueDefinition}, Ready: b.flushed.Load()}, nil
}

func (b *fakeBroker) Publish(_ context.Context, p mq.Publish) (int, error) {
	switch key := p.Message.RoutingKey; {
	case key == "":
		return 0, nil
	case p.RouteOnly:
		return 1, nil
	case key == "pending" && b.pending != nil:
		b.pending <- p
		return 1, nil
	case key == "block" && b.resume != nil:
		p.Publisher.Blocked("low on disk")
		<-b.resume
		p.Publisher.Blocked("")
	}
	p.Publisher.Stored(p.Sequence, nil)
	return 1, nil
}

var fakeDelivery = mq.Delivery{Message: &mq.Message{Body: []byte("a")}, Count: 2, Size: 1}

func (b *fakeBroker) Consume(_ context.Context, req mq.Consume) (mq.Consumer, error) {
	b.unwritten.Add(3)
	req.Receiver.Deliver(fakeHandle{b}, []mq.Delivery{fakeDelivery, fakeDelivery, fakeDelivery})
	return fakeHandle{b}, nil
}

func (b *fakeBroker) GetMessage(context.Context, mq.GetMessage) (mq.Got, error) {
	return mq.Got{Delivery: fakeDelivery, Settler: fakeHandle{b}}, nil
}

// fakeHandle is an mq.Connection and an mq.Consumer.
type fakeHandle struct{ b *fakeBroker }

func (fakeHandle) Owner() mq.Owner   { return mq.Owner{Serial: 1} }
func (fakeHandle) Holder() mq.Holder { return mq.Holder{} }
func (fakeHandle) Reserve(int) error { return nil }
func (fakeHandle) Unreserve(int)     {}

func (fakeHandle) OpenChannel(context.Context) error { return nil }
func (fakeHandle) ConsumesFromCluster() bool         { return false }
func (fakeHandle) CloseChannel()                     {}
func (fakeHandle) Cancel(context.Context) error      { return nil }
func (fakeHandle) Allow(int64)                       {}
func (fakeHandle) Drain(done func())                 { done() }
func (h fakeHandle) SetPrefetch(n int)               { h.b.prefetch.Store(int64(n)) }
func (h fakeHandle) Close()                          { h.b.connections.Add(-1) }
func (h fakeHandle) Written(n int)                   { h.b.unwritten.Add(int64(-n)) }

func (fakeHandle) CancelForClose(context.Context) error { return nil }

func (h fakeHandle) Settle(verb mq.Verb, tokens ...mq.Token) {
	if verb == mq.Ack {
		h.b.acked.Add(int64(len(tokens)))
	}
}

func (h fakeHandle) Flush(context.Context) error {
	h.b.flushed.Store(h.b.acked.Load())
	return nil
}

// pipes is a listener in memory.
type pipes struct {
	net.Listener
	conns  chan net.Conn
	closed sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	if nc, ok := <-p.conns; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (p *pipes) Close() error {
	p.closed.Do(func() { close(p.conns) })
	return nil
}

const testBudget = 40 << 20

type fixture struct {
	*fakeBroker
	t     testing.TB
	front *server.Server
	pipes *pipes
}

// newFixture starts a server. After the test, it checks that the server has released everything.
func newFixture(t testing.TB) *fixture {
	f := &fixture{fakeBroker: &fakeBroker{}, t: t, pipes: &pipes{conns: make(chan net.Conn)}}
	f.front = server.NewServer(server.Config{Access: api.Open(f.fakeBroker), Memory: server.NewBudget(testBudget)})
	if err := Protocol.Start(f.front, server.Host{MaxMessageBytes: bodyMax}); err != nil {
		t.Fatal(err)
	}
	go func() { _ = f.front.Serve("AMQP", f.pipes) }()
	t.Cleanup(func() {
		f.front.Stop(context.Background())
		if free := f.front.Memory.TryAcquire(testBudget); !free || f.connections.Load() != 0 || f.unwritten.Load() != 0 {
			t.Errorf("memory is free: %t; %d connections and %d deliveries remain",
				free, f.connections.Load(), f.unwritten.Load())
		}
	})
	return f
}

// simulate runs a test on a simulated clock.
func simulate(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) { test(newFixture(t)) })
}

type rawClient struct {
	net.Conn
	t      testing.TB
	frames chan frame
}

func (f *fixture) dial() net.Conn {
	ours, theirs := net.Pipe()
	f.pipes.conns <- theirs
	f.t.Cleanup(func() { _ = ours.Close() })
	return ours
}

// greeting is a client's side of the handshake. It opens channel 1.
func greeting(product string, heartbeat uint16) []byte {
	properties := mq.Table{"product": product, "capabilities": mq.Table{"connection.blocked": true}}
	return slices.Concat([]byte(header091),
		newMethod(0, connectionStartOK).table(properties).short("PLAIN").long("\x00guest\x00guest").short("").end(),
		newMethod(0, connectionTuneOK).uint16(0).uint32(0).uint16(heartbeat).end(),
		newMethod(0, connectionOpen).short("/").raw(0, 0).end(), openFrame(1))
}

func (f *fixture) connectWith(hello []byte) *rawClient {
	c := &rawClient{Conn: f.dial(), t: f.t, frames: make(chan frame, 100)}
	go func() {
		defer close(c.frames)
		in := input{read: c.Read}
		for next, err := in.next(frameMax); err == nil; next, err = in.next(frameMax) {
			next.payload = bytes.Clone(next.payload)
			c.frames <- next
		}
	}()
	c.send(hello)
	return c
}

func (f *fixture) connect(product string, heartbeat uint16) *rawClient {
	c := f.connectWith(greeting(product, heartbeat))
	c.expect(connectionStart, connectionTune, connectionOpenOK, channelOpenOK)
	return c
}

func (c *rawClient) send(frames ...[]byte) { _, _ = c.Write(slices.Concat(frames...)) }

// expect reads methods, skips other frames, and returns the arguments of the last method.
func (c *rawClient) expect(methods ...method) (r *mq.Reader) {
	c.t.Helper()
	for f := range c.frames {
		if r = (&mq.Reader{Rest: f.payload}); f.kind != frameMethod {
			continue
		}
		if got := method(r.Uint32()); got != methods[0] {
			c.t.Fatalf("got method %s %q, want %s", got, r.Rest, methods[0])
		}
		if methods = methods[1:]; len(methods) == 0 {
			return r
		}
	}
	c.t.Fatalf("the connection was closed before method %s", methods[0])
	return nil
}

func (c *rawClient) expectNoMethod() {
	c.t.Helper()
	for synctest.Wait(); len(c.frames) > 0; {
		if f := <-c.frames; f.kind == frameMethod {
			c.t.Fatalf("unexpected method %q", f.payload)
		}
	}
}

func (c *rawClient) expectClose(code replyCode) {
	c.t.Helper()
	want := connectionClose
	if code.soft {
		want = channelClose
	}
	if r := c.expect(want); r.Uint16() != code.number {
		c.t.Fatalf("closed with %s, want %s", r.Short(), code.name)
	}
}

func openFrame(channel uint16) []byte { return newMethod(channel, channelOpen).short("").end() }
func bodyFrame(size int) []byte {
	return beginFrame(nil, frameBody, 1).raw(make([]byte, size)...).end()
}
func ackFrame(tag uint64) []byte { return newMethod(1, basicAck).uint64(tag).bit(false).end() }

func qosFrame(count uint16, global bool) []byte {
	return newMethod(1, basicQos).uint32(0).uint16(count).bit(global).end()
}

func declareFrame(arguments mq.Table) []byte {
	return newMethod(1, queueDeclare).uint16(0).short("q").raw(0).table(arguments).end()
}

func consumeFrame(queue, tag string) []byte {
	return newMethod(1, basicConsume).uint16(0).short(queue).short(tag).raw(0).table(nil).end()
}

// announce is a mandatory publish up to its content header.
func announce(channel uint16, key string, size uint64, p mq.Properties) []byte {
	b := newMethod(channel, basicPublish).uint16(0).short("").short(key).bit(true).end()
	return beginFrame(b, frameHeader, channel).uint32(60 << 16).uint64(size).raw(mq.AppendProperties(nil, &p)...).end()
}

func publishFrames(key string, size int) []byte {
	return append(announce(1, key, uint64(size), mq.Properties{}), bodyFrame(size)...)
}

var confirmFrame = newMethod(1, confirmSelect).bit(true).end()

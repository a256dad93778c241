package pulsar

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// conn is a connection. ctx stops its tasks, and the reader waits for them. No lock is taken while another is held.
type conn struct {
	server *listener
	nc     *server.Client
	in     *bufio.Reader
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	// These do not change after Connected.
	session api.Session
	caller  api.Caller
	quota   server.Quota
	version string

	pending  *semaphore.Weighted // of pendingBytesMax
	requests *semaphore.Weighted // of requestsMax
	memory   server.Account

	producers handles[producer]
	consumers handles[consumer]
	watchers  handles[watcher]
	writing   sync.Mutex
	// highestProducer is the highest producer ID that the client has asked for, or nil. The reader owns the field.
	highestProducer *uint64
}

func (s *listener) serve(nc *server.Client) {
	c := &conn{server: s, nc: nc, memory: server.Account{Budget: s.Memory},
		pending: semaphore.NewWeighted(pendingBytesMax), requests: semaphore.NewWeighted(requestsMax)}
	c.ctx, c.cancel = context.WithCancel(api.WithListener(s.Stopping, nc.Listener))
	nc.OnDisconnect(func(error) { c.cancel() })
	defer c.memory.Close()
	defer c.tasks.Wait()
	defer c.cancel()
	err := c.connect()
	for err == nil {
		var f *frame
		if f, err = c.read(); err == nil {
			err = c.handle(f)
		}
	}
	s.Logger.Debug("Pulsar connection closed", "client", nc.RemoteAddr(), "reason", err)
}

// handle takes over the frame. An error closes the connection.
func (c *conn) handle(f *frame) error {
	if c.session.Over() {
		return errors.New("the session has expired")
	}
	switch r := f.command.(type) {
	case *wire.Send:
		return c.publish(f, r)
	case *wire.Ack:
		return c.ack(f, r)
	case *wire.Producer:
		return c.createProducer(f, r)
	case *wire.Subscribe:
		return c.subscribe(f, r)
	case *wire.CloseProducer:
		return c.closeProducer(f, r)
	case *wire.CloseConsumer:
		return c.closeConsumer(f, r)
	case *wire.Partitions:
		return request(c, f, r.RequestID, c.partitions)
	case *wire.Lookup:
		return request(c, f, r.RequestID, c.lookup)
	case *wire.GetTopics:
		return request(c, f, r.RequestID, c.listTopics)
	case *wire.WatchTopics:
		return c.watchTopics(f, r)
	case *wire.CloseWatcher:
		c.stopWatcher(r.WatcherID)
		c.send(&wire.Success{RequestID: r.RequestID})
	case *wire.GetSchema:
		return request(c, f, r.RequestID, c.getSchema)
	case *wire.AddSchema:
		return request(c, f, r.RequestID, c.addSchema)
	case *wire.Unsubscribe:
		return request(c, f, r.RequestID, c.unsubscribe)
	case *wire.Seek:
		return request(c, f, r.RequestID, c.seek)
	case *wire.GetLastID:
		return request(c, f, r.RequestID, c.lastID)
	case *wire.ConsumerStats:
		return request(c, f, r.RequestID, c.consumerStats)
	case *wire.CoordinatorConnect:
		return request(c, f, r.RequestID, c.connectCoordinator)
	case *wire.NewTxn:
		return request(c, f, r.RequestID, c.newTransaction)
	case *wire.AddPartitionToTxn:
		return request(c, f, r.RequestID, c.addPartition)
	case *wire.AddSubscriptionToTxn:
		return request(c, f, r.RequestID, c.addSubscription)
	case *wire.EndTxn:
		return request(c, f, r.RequestID, c.endTransaction)
	case *wire.Flow:
		if k := c.attached(r.ConsumerID); k != nil {
			k.Flow(r.Permits)
		}
	case *wire.Redeliver:
		c.redeliver(r)
	case *wire.Ping:
		c.send(&wire.Pong{})
	case *wire.Pong:
	default:
		return fmt.Errorf("unexpected command %s", wire.Name(r))
	}
	c.release(f)
	return nil
}

// request serves the command of f on a goroutine of its own, and sends the response unless that is nil.
func request[R any](c *conn, f *frame, id uint64, serve func(context.Context, *R) (any, error)) error {
	c.quota.Busy()()
	server.Pause(c.ctx, c.quota.Throttled(api.UsesTime))
	if err := c.requests.Acquire(c.ctx, 1); err != nil {
		return err
	}
	c.spawn(func() {
		defer c.requests.Release(1)
		defer c.release(f)
		ctx, cancel := context.WithTimeout(c.ctx, operationTimeout)
		defer cancel()
		response, err := serve(ctx, f.command.(*R))
		c.server.OnRequest(wire.Name(f.command), time.Since(f.arrived))
		if err != nil {
			response = failure(f.command, id, err)
		}
		if response != nil {
			c.send(response)
		}
	})
	return nil
}

func (c *conn) spawn(task func()) {
	c.tasks.Go(func() {
		if c.server.Panics.Run(c.server.Name, "request", task) != nil {
			c.abort()
		}
	})
}

func (c *conn) abort() {
	c.cancel()
	_ = c.nc.Close()
}

func (c *conn) send(command any) { c.write(wire.Append(nil, command)) }

// write sends whole frames, or closes the connection.
func (c *conn) write(frames []byte) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.server.Limited() && c.memory.Held() > 0 {
		defer c.memory.Budget.Evict(c.nc.Conn, server.TransferTime(int64(len(frames))))()
	}
	_ = c.nc.SetWriteDeadline(time.Now().Add(2 * pingInterval)) // on a closed connection the write fails too
	if _, err := c.nc.Conn.Write(frames); err != nil {
		c.abort()
	}
}

func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

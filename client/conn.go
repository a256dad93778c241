package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// maxMessageBytes bounds one gRPC message in both directions: well above what a topic's max.message.bytes should be.
const maxMessageBytes = 128 << 20

// defaultDialOptions: connections come back fast after a broker's restart, and a dead peer is noticed in half a minute
// at most, also on an idle connection. Calls that wait notice it sooner: see liveness.go.
func defaultDialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3,
				MaxDelay: 2 * time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 10 * time.Second,
			PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes), grpc.MaxCallSendMsgSize(maxMessageBytes)),
		grpc.WithReadBufferSize(128 << 10),
		grpc.WithWriteBufferSize(128 << 10),
		grpc.WithInitialWindowSize(4 << 20),
		grpc.WithInitialConnWindowSize(16 << 20),
		grpc.WithDisableServiceConfig(),
	}
}

// conn is one broker's connection with its services.
type conn struct {
	addr    string
	cc      *grpc.ClientConn
	log     pb.LogClient
	groups  pb.GroupsClient
	txns    pb.TransactionsClient
	queues  pb.QueuesClient
	admin   pb.AdminClient
	cluster pb.ClusterClient

	security pb.SecurityClient
	activity *activity
}

// doubtFor is how long a broker that did not answer is asked after the others.
const doubtFor = 3 * time.Second

// streamsMax is how many streams of workers share a connection. A broker takes 1000 calls at a time on each, and there
// must be room for the calls by which workers settle messages.
const streamsMax = 500

// pool holds one connection for each address, and more for those where many workers receive; gRPC connects when first
// used and reconnects by itself.
type pool struct {
	opts []grpc.DialOption
	// quiet says which brokers want nothing for a while.
	quiet quiet

	ctx    context.Context // ends at close
	cancel context.CancelFunc
	wg     sync.WaitGroup // the watchers of the connections, and their health checks

	mu     sync.Mutex
	conns  map[string]*conn     // by address; more of the same one have a number behind it
	works  map[string]int       // by the same key: the streams of workers
	doubts map[string]time.Time // addresses at which something was not answered, and when; pruned by doubt
	closed bool
}

func newPool(opts []grpc.DialOption) *pool {
	p := &pool{conns: make(map[string]*conn), works: make(map[string]int), doubts: make(map[string]time.Time)}
	p.opts = append(opts, grpc.WithChainUnaryInterceptor(p.quiet.call))
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// doubt notes that a broker does not answer: where any broker will do, the others are asked first for a while.
func (p *pool) doubt(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.doubts, func(_ string, since time.Time) bool { return now.Sub(since) > doubtFor })
	p.doubts[addr] = now
}

// doubted tells whether a broker did not answer lately.
func (p *pool) doubted(addr string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	since, ok := p.doubts[addr]
	return ok && time.Since(since) <= doubtFor
}

// get returns the connection to an address. It does not wait for anything.
func (p *pool) get(addr string) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connection(addr, addr)
}

// forWorker is get for a stream that lasts. ended is to be called when it does.
func (p *pool) forWorker(addr string) (c *conn, ended func(), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := addr
	for i := 1; p.works[key] >= streamsMax; i++ {
		key = fmt.Sprint(addr, "#", i)
	}
	if c, err = p.connection(key, addr); err != nil {
		return nil, nil, err
	}
	p.works[key]++
	return c, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.works[key]--; p.works[key] == 0 {
			delete(p.works, key)
		}
	}, nil
}

// connection returns the connection that has a key. Held: mu.
func (p *pool) connection(key, addr string) (*conn, error) {
	if p.closed {
		return nil, ErrClosed
	}
	if c := p.conns[key]; c != nil {
		return c, nil
	}
	c, err := p.dial(addr)
	if err != nil {
		return nil, err
	}
	p.conns[key] = c
	p.wg.Go(func() { p.watch(key, c) })
	return c, nil
}

// dial returns a connection that is not in the pool. It does not wait for anything.
func (p *pool) dial(addr string) (*conn, error) {
	a := &activity{addr: addr}
	opts := append(slices.Clip(p.opts), grpc.WithChainUnaryInterceptor(a.unary), grpc.WithChainStreamInterceptor(a.stream))
	// passthrough: the address goes to the dialer as it is; the system's resolver handles names and several addresses.
	cc, err := grpc.NewClient("passthrough:///"+addr, opts...)
	if err != nil {
		return nil, &Error{Op: "connect to " + addr, Code: CodeInvalidRequest, Message: err.Error(),
			Partition: -1, cause: err}
	}
	return &conn{
		addr: addr, cc: cc, log: pb.NewLogClient(cc), groups: pb.NewGroupsClient(cc), txns: pb.NewTransactionsClient(cc),
		queues: pb.NewQueuesClient(cc), admin: pb.NewAdminClient(cc), cluster: pb.NewClusterClient(cc),
		security: pb.NewSecurityClient(cc), activity: a,
	}, nil
}

func (p *pool) close() error {
	p.cancel()
	defer p.wg.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for _, c := range p.conns {
		errs = append(errs, c.cc.Close())
	}
	p.conns = nil
	return errors.Join(errs...)
}

// backoffFor is the pause before retry number attempt (0 is the first): doubling from min to max, jittered down by up
// to half.
func backoffFor(attempt int, min, max time.Duration) time.Duration {
	d := max
	if attempt < 30 && min<<attempt > 0 && min<<attempt < max {
		d = min << attempt
	}
	return d/2 + rand.N(d/2+1)
}

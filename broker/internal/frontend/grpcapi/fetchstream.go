package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/parked"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type fetchServer = grpc.BidiStreamingServer[pb.FetchRequest, pb.FetchResponse]

// fetchStream is one Fetch call. The handler's goroutine fetches and sends; one other goroutine reads the client's
// messages into the session and interrupts a long poll that a message has made stale.
type fetchStream struct {
	svc     *logService
	stream  fetchServer
	session fetchSession
	sent    time.Time // of the last message
	paid    ops.Paid
}

// streamMessageBytes is the most data in one message of a stream, unless a single batch is larger. gRPC holds two
// messages in memory for a client that does not read.
const streamMessageBytes = 1 << 20

// maxCredit keeps sums of credit far from overflowing. No client has use for more.
const maxCredit = int64(1) << 40

// fetchSession is what the client has asked for so far.
type fetchSession struct {
	mu         sync.Mutex
	partitions map[api.TopicPartition]*fetchCursor
	order      []*fetchCursor // those served last come last; it lacks the parked ones
	turns      uint64
	parked     parked.Set[*fetchCursor]
	credit     int64
	minBytes   int
	maxWait    time.Duration
	decode     bool
	isolation  record.Isolation
	rack       string
	started    bool
	ended      bool // the client sends no more
	changed    chan struct{}
	interrupt  context.CancelFunc // ends the long poll under way; nil: there is none
}

// fetchCursor is where the stream is in one partition.
type fetchCursor struct {
	tp       api.TopicPartition
	id       api.PartitionID
	offset   record.Offset
	maxBytes int
	session  uint64
	// leaderOnly is api.FetchPartition.LeaderOnly.
	leaderOnly bool
	// What the client was told last; a change is sent even without data. told is false until the first message.
	told                    bool
	highWatermark, logStart record.Offset
	lastNews                time.Time
	turn                    uint64 // fetchSession.order ascends by it
	parked                  bool
}

func (s *logService) Fetch(stream fetchServer) error {
	f := &fetchStream{svc: s, stream: stream}
	f.session.partitions = map[api.TopicPartition]*fetchCursor{}
	f.session.changed = make(chan struct{}, 1)
	ctx, cancel := joinStop(stream.Context(), s.stopping)
	defer cancel()
	defer f.session.parked.Close()
	return toStatus(s.orStopping(f.run(ctx)))
}

// run returns nil when the client has ended its side and has no credit or no partitions left.
func (f *fetchStream) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if err := f.svc.recovery.Run(ctx, "Fetch requests", func() { f.readAll(ctx, cancel) }); err != nil {
			cancel(err)
		}
	}()
	for {
		req, cursors, wait := f.session.next(f.svc.opts, brokerOf(ctx).MetadataChanged)
		var err error
		switch {
		case req.MaxBytes > 0:
			if d := brokerOf(ctx).Throttled(api.UsesFetch); d > 0 {
				server.Pause(ctx, d)
				break // the client may want something else by now
			}
			err = f.fetchOnce(ctx, req, cursors)
		case !wait:
			return nil
		default:
			select {
			case <-f.session.changed:
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// readAll takes the client's messages in until its last one. A malformed one ends the call.
func (f *fetchStream) readAll(ctx context.Context, cancel context.CancelCauseFunc) {
	for ctx.Err() == nil {
		m, err := f.stream.Recv()
		if errors.Is(err, io.EOF) {
			f.session.end()
			return
		}
		if err == nil {
			err = f.session.update(m, f.svc)
		}
		if err != nil {
			cancel(err)
			return
		}
	}
}

// update applies one message of the client.
func (s *fetchSession) update(m *pb.FetchRequest, svc *logService) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The first credit, or other partitions, make the fetch under way stale. Credit on top of some is not worth an
	// interruption.
	if s.credit <= 0 || len(m.GetAdd())+len(m.GetRemove()) > 0 {
		defer s.wake()
	}
	if !s.started {
		s.started = true
		s.minBytes = int(min(max(m.GetMinBytes(), 1), int64(svc.opts.MaxFetchBytes)))
		s.maxWait = 500 * time.Millisecond
		if m.GetMaxWaitMs() > 0 {
			s.maxWait = clampWait(m.GetMaxWaitMs())
		}
		s.decode, s.isolation = m.GetDecode(), isolation(m.GetReadCommitted())
		s.rack = m.GetRack()
	}
	if m.GetCreditBytes() < 0 {
		return invalid("credit of %d bytes: it must not be negative", m.GetCreditBytes())
	}
	s.credit = min(s.credit+min(m.GetCreditBytes(), maxCredit), maxCredit)
	for _, p := range m.GetRemove() {
		s.drop(api.TopicPartition{Topic: p.GetTopic(), Partition: p.GetPartition()})
	}
	for _, p := range m.GetAdd() {
		s.add(p, svc)
	}
	if len(s.partitions) > svc.opts.MaxFetchPartitions {
		s.credit = 0 // nothing is fetched for a call that is about to end
		return invalid("the stream has more than %d partitions", svc.opts.MaxFetchPartitions)
	}
	return nil
}

func (s *fetchSession) add(p *pb.FetchPartition, svc *logService) {
	tp := api.TopicPartition{Topic: p.GetTopic(), Partition: p.GetPartition()}
	s.drop(tp)
	c := &fetchCursor{tp: tp, id: api.PartitionID(p.GetPartitionId()), offset: record.Offset(p.GetOffset()),
		maxBytes: svc.clampFetch(p.GetMaxBytes()), session: p.GetSession(), leaderOnly: p.GetLeaderOnly()}
	s.enqueue(c)
}

// enqueue puts a partition at the end of the order.
func (s *fetchSession) enqueue(c *fetchCursor) {
	s.turns++
	c.turn = s.turns
	s.partitions[c.tp] = c
	s.order = append(s.order, c)
}

func (s *fetchSession) drop(tp api.TopicPartition) {
	c := s.partitions[tp]
	if c == nil {
		return
	}
	delete(s.partitions, tp)
	if c.parked {
		s.parked.Remove(c)
		return
	}
	for i, o := range s.order {
		if o == c {
			s.order = append(s.order[:i], s.order[i+1:]...)
			return
		}
	}
}

// wake makes the handler look again. Held: mu.
func (s *fetchSession) wake() {
	if s.interrupt != nil {
		s.interrupt()
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *fetchSession) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.wake()
}

// next says what to fetch. Without credit or partitions the request is empty, and wait says whether the client may
// still change that.
func (s *fetchSession) next(
	o Options, metadataChanged func() <-chan struct{},
) (req api.FetchRequest, cursors []*fetchCursor, wait bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.credit <= 0 || len(s.partitions) == 0 {
		return req, nil, !s.ended
	}
	req = api.FetchRequest{MinBytes: s.minBytes, MaxBytes: int(min(s.credit, int64(o.MaxFetchBytes), streamMessageBytes)),
		MaxWait: s.maxWait, Isolation: s.isolation, Rack: s.rack}
	req.MinBytes = min(req.MinBytes, req.MaxBytes)
	if s.minBytes == req.MinBytes && parked.Allows(&req) { // true for all requests of a stream, or for none
		var resumed []*fetchCursor
		resumed, req.Wake = s.parked.Resume(metadataChanged)
		for _, c := range resumed {
			c.parked = false
		}
		s.order = append(s.order, resumed...)
		slices.SortFunc(s.order, func(a, b *fetchCursor) int { return cmp.Compare(a.turn, b.turn) })
	}
	cursors = append(cursors, s.order...)
	for _, c := range cursors {
		if !c.told {
			req.MaxWait = 0 // the client hears at once where a new partition stands
		}
		req.Partitions = append(req.Partitions, api.FetchPartition{TopicPartition: c.tp, ID: c.id, Offset: c.offset,
			MaxBytes: c.maxBytes, LeaderOnly: c.leaderOnly})
	}
	return req, cursors, true
}

// poll derives the context of one long poll, which update ends early.
func (s *fetchSession) poll(ctx context.Context) (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pctx, cancel := context.WithCancel(ctx)
	select {
	case <-s.changed: // a message came between next and here: do not wait
		cancel()
	default:
	}
	s.interrupt = cancel
	return pctx, cancel
}

func (f *fetchStream) fetchOnce(ctx context.Context, req api.FetchRequest, cursors []*fetchCursor) error {
	pctx, cancel := f.session.poll(ctx)
	results, release, err := f.svc.fetch(pctx, req, &f.paid)
	release = sync.OnceFunc(release)
	defer release()
	interrupted := pctx.Err() != nil
	cancel()
	if err != nil {
		if interrupted && ctx.Err() == nil {
			return nil
		}
		return err
	}
	held, again, err := f.svc.holdResults(ctx, results, req.Isolation, f.session.decode, release, &f.paid)
	if err != nil || again {
		return err // nil if there was no room for the data: then it is fetched again
	}
	m := f.session.take(results, cursors, f.svc.opts)
	m.held = held
	m.resp.ThrottleMs = server.ThrottleMillis(brokerOf(ctx).Throttled(api.UsesFetch))
	if len(m.resp.Partitions) == 0 && !f.heartbeatDue(results) {
		held.Release()
		return nil
	}
	f.sent = time.Now()
	if f.session.decode {
		held.Resize(int64(proto.Size(m.resp)))
	}
	release() // held counts the message from here on, so a client that does not read delays no other read
	if err := f.stream.SendMsg(m); err != nil {
		held.Release()
		return err
	}
	return nil
}

// heartbeatPause is the least time between a message and an empty one.
const heartbeatPause = 500 * time.Millisecond

// heartbeatDue reports whether to send an empty message. Metadata tell a client when a silent leader was replaced, but
// nothing else tells it whether a silent follower is alive.
func (f *fetchStream) heartbeatDue(results []api.FetchResult) bool {
	return time.Since(f.sent) >= heartbeatPause &&
		slices.ContainsFunc(results, func(r api.FetchResult) bool { return r.Follower })
}

// take moves the cursors over what was read, charges the credit, and makes the message. Results of partitions that the
// client has removed or re-positioned meanwhile are dropped.
func (s *fetchSession) take(results []api.FetchResult, cursors []*fetchCursor, o Options) *fetchMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	byTP := make(map[api.TopicPartition]*fetchCursor, len(cursors))
	for _, c := range cursors {
		byTP[c.tp] = c
	}
	m := &fetchMessage{resp: &pb.FetchResponse{}}
	var dec *decoder
	if s.decode {
		dec = newDecoder(o)
	}
	now := time.Now()
	for i := range results {
		r := results[i]
		c := byTP[r.TopicPartition]
		if c == nil || s.partitions[c.tp] != c {
			continue
		}
		d := s.advance(c, &r, dec)
		if d == nil {
			at := parked.Position{Offset: c.offset, Isolation: s.isolation, LastNews: c.lastNews}
			c.parked = s.parked.Park(c, at, &results[i], now)
			continue
		}
		c.lastNews = now
		if dec != nil || d.Error != nil { // what was decoded refers to the batches
			r.Batches, r.Release = nil, nil
		}
		m.resp.Partitions = append(m.resp.Partitions, d)
		m.batches = append(m.batches, r.Batches)
		m.releases = append(m.releases, r.Release)
	}
	s.order = slices.DeleteFunc(s.order, func(c *fetchCursor) bool { return c.parked })
	return m
}

// advance returns nil if there is nothing that the client does not know.
func (s *fetchSession) advance(c *fetchCursor, r *api.FetchResult, dec *decoder) *pb.FetchPartitionData {
	if dec != nil && dec.left <= 0 && len(r.Batches) > 0 {
		return nil // the message is full: it comes with the next one
	}
	news := !c.told || r.Err != nil || len(r.Batches) > 0 || r.Next > c.offset || r.HighWatermark != c.highWatermark ||
		r.LogStart != c.logStart || r.PreferredReplica != nil
	if !news {
		return nil
	}
	d := toPartitionData(r, c.offset, dec)
	if r.Err == nil {
		c.told, c.highWatermark, c.logStart = true, r.HighWatermark, r.LogStart
		c.offset = max(r.Next, c.offset)
	}
	d.Session = c.session
	s.credit -= int64(sizeOf(r.Batches))
	s.drop(c.tp)
	if d.Error == nil && r.PreferredReplica != nil {
		d.PreferredReplica = toEndpoint(*r.PreferredReplica)
		return d
	}
	if d.Error == nil { // a failed partition leaves the stream; a served one goes to the end of the queue
		s.enqueue(c)
	}
	return d
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

const (
	streamTopic = "stream"
	streamKeys  = 6 // of each writer
	// streamShards ends the resharding, because no shard expires during a run.
	streamShards = 40
)

// streamWork puts, reads and reshards through all brokers. checkStream has its rules. Also, every change must finish,
// in a restored cluster too.
type streamWork struct {
	stop    atomic.Bool
	running atomic.Int32
	reader  streamReader

	mu   sync.Mutex
	puts map[streamRecord]streams.PutResult
}

func withStreams(p Plan) Plan {
	p.Streams, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"stream records", "keys that changed shards", "restored streams"}
	p.Backups, p.Copies = true, true
	return p
}

func (r *run) streamBroker(n int) (api.Broker, error) {
	members := r.c.Members()
	for i := range members {
		if b := members[(n+i)%len(members)].serving(); b != nil {
			return b, nil
		}
	}
	return nil, errors.New("no broker serves")
}

func (r *run) startStreams() error {
	if !r.plan.Streams {
		return nil
	}
	w := &r.streams
	var first *streams.Stream
	err := r.eventually(groupWithin, func(ctx context.Context) error {
		b, err := r.streamBroker(0)
		if err == nil {
			err = streams.Create(ctx, b,
				streams.CreateRequest{Name: streamTopic, Shards: 2, Settings: map[string]string{"retention.ms": "-1"}})
		}
		if err == nil || api.CodeOf(err) == api.CodeTopicAlreadyExists {
			first, err = streams.Describe(ctx, b, streamTopic)
		}
		return err
	})
	if err != nil {
		return err
	}
	r.repeatOnStream(30*milli, func(ctx context.Context, b api.Broker, s *streams.Stream, n int) {
		w.put(ctx, b, s, 0, n)
	})
	r.repeatOnStream(30*milli, func(ctx context.Context, b api.Broker, _ *streams.Stream, n int) {
		w.put(ctx, b, first, streamKeys, n) // with a stale table
	})
	r.repeatOnStream(50*milli, func(ctx context.Context, b api.Broker, s *streams.Stream, _ int) {
		_ = w.reader.catchUp(ctx, b, s)
	})
	r.repeatOnStream(600*milli, reshardStream)
	return nil
}

// repeatOnStream runs each round at the next broker.
func (r *run) repeatOnStream(pause time.Duration, round func(context.Context, api.Broker, *streams.Stream, int)) {
	r.streams.running.Add(1)
	r.work.wg.Go(func() {
		defer r.streams.running.Add(-1)
		for n := 0; r.work.taper(pause, n) == nil && !r.streams.stop.Load(); n++ {
			ctx, cancel := context.WithTimeout(r.work.ctx, time.Second)
			if b, err := r.streamBroker(n); err == nil {
				if s, err := streams.Lookup(ctx, b, streamTopic); err == nil {
					round(ctx, b, s, n)
				}
			}
			cancel()
		}
	})
}

func reshardStream(ctx context.Context, b api.Broker, s *streams.Stream, n int) {
	open := s.Open()
	switch i := n % len(open); {
	case len(s.Shards) >= streamShards:
	case n%4 == 3:
		_ = streams.Resize(ctx, b, streamTopic, 1+n%3)
	case len(open) > 2:
		_ = streams.Merge(ctx, b, streamTopic, open[max(i, 1)].ID, open[max(i, 1)-1].ID)
	default:
		_ = streams.Split(ctx, b, streamTopic, open[i].ID, open[i].Middle())
	}
}

// put writes two records of each of a writer's keys.
func (w *streamWork) put(ctx context.Context, b api.Broker, s *streams.Stream, firstKey, round int) {
	var records []streamRecord
	var entries []streams.Entry
	for i := range 2 * streamKeys {
		r := streamRecord{firstKey + i%streamKeys, 2*round + i/streamKeys}
		records = append(records, r)
		entries = append(entries, streams.Entry{Hash: shard.Hash([]byte{byte(r.key)}), Value: fmt.Append(nil, r.key, r.n)})
	}
	results := streams.Put(ctx, b, s, entries)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.puts == nil {
		w.puts = map[streamRecord]streams.PutResult{}
	}
	for i, res := range results {
		w.puts[records[i]] = res
	}
}

func (w *streamWork) outcomes() map[streamRecord]streams.PutResult {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.puts)
}

// streamReader reads a shard after its parents have ended, and never returns to one that has ended.
type streamReader struct {
	last  map[shard.ID]streams.ReadResult
	reads []streamRead
}

func (rd *streamReader) catchUp(ctx context.Context, b api.Broker, s *streams.Stream) error {
	if rd.last == nil {
		rd.last = map[shard.ID]streams.ReadResult{}
	}
	unfinished := func(id shard.ID) bool { return !rd.last[id].Ended }
	for _, sh := range s.Shards {
		if slices.ContainsFunc(sh.Parents, unfinished) {
			return fmt.Errorf("a parent of %s has not ended", sh.ID)
		}
		for more := unfinished(sh.ID); more; {
			res, err := streams.Read(ctx, b, s, streams.ReadRequest{Shard: sh.ID, Offset: rd.last[sh.ID].Next, MaxRecords: 100})
			if err != nil {
				return err
			}
			for _, rec := range res.Records {
				read := streamRead{at: streams.PutResult{Shard: sh.ID, Offset: rec.Offset}}
				if _, err := fmt.Sscan(string(rec.Value), &read.key, &read.n); err != nil {
					return err
				}
				rd.reads = append(rd.reads, read)
			}
			rd.last[sh.ID], more = res, res.Behind
		}
	}
	return nil
}

// verifyStream reads to the end of an active stream, and checks all that the reader got.
func (r *run) verifyStream(
	ctx context.Context, b api.Broker, rd *streamReader, puts map[streamRecord]streams.PutResult,
) error {
	s, err := streams.Describe(ctx, b, streamTopic)
	if err != nil {
		return err
	}
	if s.Updating() {
		return fmt.Errorf("the shards %v are still pending", s.Pending)
	}
	if err := rd.catchUp(ctx, b, s); err != nil {
		return err
	}
	moves, err := checkStream(puts, rd.reads)
	if err == nil {
		r.checked("stream records", len(rd.reads))
		r.checked("keys that changed shards", moves)
	}
	return err
}

func (r *run) endStreams() error {
	if !r.plan.Streams {
		return nil
	}
	w := &r.streams
	w.stop.Store(true)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		if w.running.Load() > 0 {
			return errors.New("a call has not returned")
		}
		b, err := r.streamBroker(0)
		if err != nil {
			return err
		}
		return errors.Join(r.verifyStream(ctx, b, &w.reader, w.outcomes()),
			r.verifyStream(ctx, b, &streamReader{}, w.outcomes()))
	})
}

func (r *run) checkRestoredStream(b api.Broker, taken takenBackup) error {
	if len(taken.stream) == 0 {
		return nil
	}
	r.checked("restored streams", 1)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		return r.verifyStream(ctx, b, &streamReader{}, taken.stream)
	})
}

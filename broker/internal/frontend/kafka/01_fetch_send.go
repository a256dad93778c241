package kafka

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A consumer may leave a fetch response unread for minutes while it processes the previous one. When other fetches need
// the memory, the broker drops the unsent records, and reads them from the log again as the consumer takes them.
//
//  1. A write that can block for long refers only to a small copy, so the records can be dropped at any time.
//  2. The client gets exactly the bytes of the first read. If the log no longer has them, the connection is closed, and
//     the client repeats its fetch.
//  3. A response waits for memory only while it holds none.
const (
	// copyBytes is the size of the copy.
	copyBytes = 64 << 10
	// spanBytes is the most that is read again at a time, unless one batch is larger.
	spanBytes = 256 << 10
	// keepTime is how long a response keeps its records while others wait.
	keepTime = 100 * time.Millisecond
)

var (
	errLogChanged = errors.New("the records are no longer in the log")
	spanSeed      = maphash.MakeSeed()
	dropResponse  = buggify.New("kafka-drop-response", 2)
)

// span is a part of a response: consecutive batches of one partition, or bytes that are not in the log.
type span struct {
	from api.FetchPartition // has no topic for bytes that are not in the log
	size int
	sent int
	// pieces are all bytes of the span, or nil after a drop, which leaves their hash in sum.
	pieces [][]byte
	sum    uint64
}

// fetchSender writes one response. Only drop runs on another goroutine.
type fetchSender struct {
	conn    *conn
	service *service
	share   *server.Budget

	mu    sync.Mutex // is taken before the mutex of share
	spans []span     // those with unsent bytes
	free  func()     // returns the memory of the records; nil if there are none
}

// sendFetch writes an encoded response whose records can be read again. It clears pieces.
func (c *conn) sendFetch(s *service, reply *fetchReply, pieces [][]byte) error {
	sent, dropsAtOnce := 0, dropResponse.Fires()
	if !dropsAtOnce {
		n, done, err := server.WriteWithin(c.nc, pieces, keepTime)
		if done || err != nil {
			return err
		}
		sent = n
	}
	f := &fetchSender{conn: c, service: s, share: reply.held.from, spans: spansOf(reply, pieces)}
	clear(pieces)
	f.advance(sent)
	defer f.close()
	f.keep(keepTime, reply.release)
	if dropsAtOnce {
		f.drop()
	}
	return f.run()
}

// spansOf relies on the layout of fetchReply.buffers, in which one piece precedes the batches of each partition.
func spansOf(reply *fetchReply, pieces [][]byte) (spans []span) {
	for _, t := range reply.topics {
		for _, p := range t.partitions {
			if len(p.batches) == 0 {
				continue
			}
			spans = append(spans, literalSpan(pieces[0]))
			for _, batch := range p.batches {
				spans = appendBatch(spans, api.TopicPartition{Topic: t.resolved, Partition: p.partition}, batch)
			}
			pieces = pieces[1+len(p.batches):]
		}
	}
	for _, piece := range pieces {
		spans = append(spans, literalSpan(piece))
	}
	return spans
}

func literalSpan(b []byte) span { return span{size: len(b), pieces: [][]byte{b}} }

// isEmptied reports whether compaction has left only a batch's header. A read returns such a batch only at its end.
func isEmptied(batch []byte) bool { return len(batch) <= record.HeaderSize }

// lastOffsetOf returns the offset at which to read a batch again. The log may start after its first record.
func lastOffsetOf(batch []byte) record.Offset {
	header, _ := record.ParseHeader(batch) // if it is invalid, the second read fails
	return header.LastOffset()
}

func appendBatch(spans []span, tp api.TopicPartition, batch []byte) []span {
	if isEmptied(batch) || tp.Topic == offsetstopic.Name {
		return append(spans, literalSpan(slices.Clone(batch)))
	}
	if last := &spans[len(spans)-1]; last.from.Topic == "" || last.size+len(batch) > spanBytes {
		spans = append(spans, span{from: api.FetchPartition{TopicPartition: tp, Offset: lastOffsetOf(batch)}})
	}
	last := &spans[len(spans)-1]
	last.pieces = append(last.pieces, batch)
	last.size += len(batch)
	return spans
}

func (f *fetchSender) run() error {
	buffers := f.conn.s.front.Buffers
	buffer := buffers.Get(copyBytes)
	defer buffers.Put(buffer)
	for {
		n, dropped := f.fill(buffer)
		var err error
		switch {
		case n > 0:
			err = f.conn.sendPieces([][]byte{buffer[:n]}, f.conn.s.unreadTimeout)
		case dropped != nil:
			err = f.reload(*dropped)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// fill copies the next bytes. If it stops at a span that was dropped, it returns that too.
func (f *fetchSender) fill(buffer []byte) (n int, dropped *span) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n < len(buffer) && len(f.spans) > 0 {
		next := &f.spans[0]
		if next.pieces == nil {
			return n, new(*next)
		}
		before, skip := n, next.sent
		for _, piece := range next.pieces {
			n += copy(buffer[n:], piece[min(skip, len(piece)):])
			skip = max(skip-len(piece), 0)
		}
		f.advance(n - before)
	}
	return n, nil
}

// advance marks n bytes as sent.
func (f *fetchSender) advance(n int) {
	for n > 0 {
		next := &f.spans[0]
		step := min(n, next.size-next.sent)
		next.sent += step
		n -= step
		if next.sent == next.size {
			next.pieces = nil
			f.spans = f.spans[1:]
		}
	}
}

// keep lets other fetches claim the memory of the records after a time.
func (f *fetchSender) keep(d time.Duration, release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stop := f.share.Reclaim(f.drop, d)
	f.free = func() {
		stop()
		release()
	}
}

// drop returns the memory of all records.
func (f *fetchSender) drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.free == nil {
		return
	}
	for i := range f.spans {
		if s := &f.spans[i]; s.from.Topic != "" && s.pieces != nil {
			s.sum = hashOf(s.pieces)
			s.pieces = nil
		}
	}
	f.free()
	f.free = nil
}

func (f *fetchSender) close() {
	f.mu.Lock()
	f.spans = nil
	f.mu.Unlock()
	f.drop()
}

// reload brings back the records of the next span.
func (f *fetchSender) reload(s span) error {
	f.drop()
	bytes := f.share.Clamp(int64(s.size))
	if err := f.share.Acquire(f.conn.present, bytes); err != nil {
		return err
	}
	var borrowed lent
	// A large batch stays for longer, or a slow network would have it read many times.
	defer f.keep(keepTime*time.Duration(1+s.size/spanBytes), func() {
		borrowed.giveBack()
		f.share.Release(bytes)
	})
	batches, err := f.readAgain(s, &borrowed)
	if err != nil {
		f.conn.log.Info("closing the connection of a slow Kafka consumer", "error", err)
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spans[0].pieces = batches
	return nil
}

// readAgain returns the batches of a span. Quotas have counted the first read.
func (f *fetchSender) readAgain(s span, borrowed *lent) (batches [][]byte, err error) {
	ctx, cancel := context.WithTimeout(ops.Paid(math.MaxInt).Context(f.conn.present), callTimeout)
	defer cancel()
	from := s.from
	for from.MaxBytes = s.size; from.MaxBytes > 0; {
		results, err := f.readAnywhere(ctx, from)
		borrowed.add(results)
		if err != nil {
			return nil, err
		}
		if len(results[0].Batches) == 0 {
			break
		}
		for _, batch := range results[0].Batches {
			header, err := record.ParseHeader(batch)
			if err != nil {
				return nil, err
			}
			from.Offset = header.LastOffset() + 1
			if from.MaxBytes > 0 && !isEmptied(batch) {
				batches = append(batches, batch)
				from.MaxBytes -= len(batch)
			}
		}
	}
	if from.MaxBytes != 0 || hashOf(batches) != s.sum {
		return nil, fmt.Errorf("%s/%d at offset %d: %w", from.Topic, from.Partition, s.from.Offset, errLogChanged)
	}
	return batches, nil
}

// readAnywhere reads the local replica, which may have become a follower. If that has failed or moved to another
// broker, it reads from the leader.
func (f *fetchSender) readAnywhere(ctx context.Context, from api.FetchPartition) ([]api.FetchResult, error) {
	req := api.FetchRequest{Partitions: []api.FetchPartition{from}, MaxBytes: from.MaxBytes, Local: true}
	results, err := f.service.fetchComplete(ctx, req)
	if err != nil || !anywhere.Transient(results[0].Err) {
		return results, err
	}
	req.Local, req.Forward, req.MaxWait = false, true, callTimeout
	return f.service.fetchComplete(ctx, req)
}

func hashOf(pieces [][]byte) uint64 {
	var h maphash.Hash
	h.SetSeed(spanSeed)
	for _, piece := range pieces {
		_, _ = h.Write(piece) // it never fails
	}
	return h.Sum64()
}

package streams

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// pageFetchesMax bounds the fetches of one page, which aborted records or large headers could otherwise prolong.
	pageFetchesMax = 32
	// The first fetch of a page assumes records of guessedRecordBytes. No fetch asks for less than fetchBytesMin.
	guessedRecordBytes, fetchBytesMin = 4 << 10, 64 << 10
)

// page collects the result of a read. A fetch returns about 1 MiB at most, so a page may take several.
type page struct {
	ReadResult
	req ReadRequest
	// size counts the keys and values in Records, and fetched the bytes of the batches that they came in.
	size, fetched int
	full          bool
}

// readPartition waits only for the first records. It then fetches until the page is full or the partition ends.
func readPartition(ctx context.Context, b api.Broker, tp api.TopicPartition, req ReadRequest) (ReadResult, error) {
	req.Paid = cmp.Or(req.Paid, new(ops.Paid))
	p := page{ReadResult: ReadResult{Next: req.Offset}, req: req}
	gate := &pageGate{outer: memlimit.GateOf(ctx)}
	defer func() { gate.close(int64(p.size)) }()
	ctx = memlimit.WithGate(ctx, gate)
	if err := p.fetch(ctx, b, tp, req.MaxWait); err != nil {
		return ReadResult{}, err
	}
	for n := 1; n < pageFetchesMax && p.Behind && !p.full; n++ {
		before := p
		if err := p.fetch(ctx, b, tp, 0); err != nil || p.Next == before.Next {
			return before.ReadResult, nil // the next read reports an error that lasts
		}
	}
	return p.ReadResult, nil
}

// fetchBytes estimates what the page still needs, because the rest of a fetch is discarded.
func (p *page) fetchBytes() int {
	perRecord := guessedRecordBytes
	if n := len(p.Records); n > 0 {
		perRecord = p.fetched/n + 1
	}
	return max(min(p.req.MaxBytes-p.size, (p.req.MaxRecords-len(p.Records))*perRecord), fetchBytesMin)
}

func (p *page) fetch(ctx context.Context, b api.Broker, tp api.TopicPartition, wait time.Duration) error {
	for limit := p.fetchBytes(); ; {
		results, err := anywhere.Fetch(p.req.Paid.Context(ctx), b, api.FetchRequest{
			Partitions: []api.FetchPartition{
				{TopicPartition: tp, Offset: p.Next, MaxBytes: limit, MaxRecords: p.req.MaxRecords - len(p.Records)}},
			MaxBytes: limit, MaxWait: wait, Isolation: record.ReadCommitted,
		})
		if err != nil {
			return err
		}
		if err = results[0].Err; err == nil {
			p.req.MaxBytes = memlimit.Shrink(memlimit.GateOf(ctx), p.req.MaxBytes)
			p.req.Paid.Fetched(results)
			return p.add(&results[0])
		}
		e, ok := errors.AsType[*api.Error](err)
		if !ok || e.Code != api.CodeOffsetOutOfRange || p.Next >= e.LogStart {
			return err
		}
		p.Next = e.LogStart
	}
}

var errFull = errors.New("the page is full")

func (p *page) add(read *api.FetchResult) error {
	next := max(read.Next, p.Next)
	err := anywhere.Records(read, p.Next, func(r *record.Record) error {
		size := p.size + len(r.Key) + len(r.Value)
		if n := len(p.Records); n > 0 && (n >= p.req.MaxRecords || size > p.req.MaxBytes) {
			next = r.Offset
			return errFull
		}
		p.Records = append(p.Records, Record{r.Offset, r.Timestamp, bytes.Clone(r.Key), bytes.Clone(r.Value)})
		p.size = size
		return nil
	})
	if err != nil && !errors.Is(err, errFull) {
		return err
	}
	p.full = err != nil || len(p.Records) >= p.req.MaxRecords
	p.req.Paid.DroppedFrom(read, next)
	p.fetched += read.Bytes
	p.Next, p.Behind = next, next < read.Stable
	return nil
}

// pageGate makes the fetches of a page one attempt at the front end's gate. The reservation lasts from the first fetch
// that returns data until close, so a read that waits for records holds no memory.
type pageGate struct {
	outer   memlimit.Gate
	holding bool
}

// Enter implements memlimit.Gate.
func (g *pageGate) Enter(ctx context.Context, wait time.Duration) bool {
	return g.holding || g.outer.Enter(ctx, wait)
}

// Shrink implements memlimit.Shrinker.
func (g *pageGate) Shrink(bytes int) int { return memlimit.Shrink(g.outer, bytes) }

// Leave implements memlimit.Gate.
func (g *pageGate) Leave(bytes int64) {
	g.holding = g.holding || bytes > 0
	if !g.holding {
		g.outer.Leave(0)
	}
}

func (g *pageGate) close(bytes int64) {
	if g.holding {
		g.outer.Leave(bytes)
	}
}

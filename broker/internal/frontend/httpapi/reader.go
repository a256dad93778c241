package httpapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

// readBytes is how much one read asks for.
const readBytes = 1 << 20

// reader reads one partition of a topic, or all of them.
type reader struct {
	*request
	cursor    cursor
	only      int32 // the partition in the query, or -1
	isolation record.Isolation
	shown     encoding
	left      int64 // records until the limit
	// earliest has the partitions that begin at their first record, with its offset when the reader began.
	earliest map[int32]record.Offset
	// deleted has a warning or "" for each position, until it is sent.
	deleted   []string
	obstacles []obstacle
	// timeWarning says that the start was read as seconds, until it is sent.
	timeWarning string
}

// errEnough ends a read early.
var errEnough = errors.New("the response is full")

func (q *request) newReader(records int64) (*reader, error) {
	t, err := q.topic()
	if err != nil {
		return nil, err
	}
	q.splitPosition()
	r := &reader{request: q, left: records, shown: q.encoding(),
		only: int32(q.number("partition", -1, 0, int64(len(t.Partitions)-1)))}
	if q.choice("isolation", "read_committed", "read_uncommitted") == "read_committed" {
		r.isolation = record.ReadCommitted
	}
	if q.queryErr != nil {
		return nil, q.queryErr
	}
	if id := q.Header.Get("Last-Event-ID"); id != "" {
		return r, r.resume("Last-Event-ID", id)
	} else if text := q.query.Get("cursor"); text != "" {
		return r, r.resume("cursor", text)
	}
	return r, r.begin(t)
}

func (r *reader) resume(field, text string) error {
	var ok bool
	if r.cursor, ok = parseCursor(text); !ok {
		return invalid(field, "%.60q is not a cursor from an earlier response", text)
	}
	n := len(r.cursor.positions)
	if last := r.cursor.positions[n-1].partition; r.only < 0 && int(last) != n-1 ||
		r.only >= 0 && (n > 1 || last != r.only) {
		return invalid(field, "the cursor belongs to a request with another partition parameter")
	}
	return nil
}

// begin finds the first position of a reader that has no cursor.
func (r *reader) begin(t api.TopicMetadata) error {
	if r.cursor.topic = topicTag(t); r.only >= 0 {
		r.cursor.positions = []position{{partition: r.only}}
	}
	if err := r.grow(t); err != nil {
		return err
	}
	start, exact, err := r.start()
	if err != nil {
		return err
	}
	committed, err := r.committed(t)
	if err != nil {
		return err
	}
	r.deleted = make([]string, len(r.cursor.positions))
	g, ctx := panics.WithContext(r.ctx)
	g.SetLimit(8)
	for i := range r.cursor.positions {
		p := &r.cursor.positions[i]
		if offset, ok := committed[p.partition]; ok {
			p.offset = offset
		} else if p.offset = exact; exact < 0 {
			g.Go(func() (err error) {
				tp := api.TopicPartition{Topic: t.Name, Partition: p.partition}
				p.offset, err = r.find(ctx, tp, start)
				if err == nil && start.Kind == api.PositionTimestamp {
					r.deleted[i], err = anywhere.Lookup(ctx, r.broker, tp).CheckTime(start.Timestamp)
				}
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	r.earliest = map[int32]record.Offset{}
	for _, p := range r.cursor.positions {
		if _, resumes := committed[p.partition]; !resumes && exact < 0 && start.Kind == api.PositionEarliest {
			r.earliest[p.partition] = p.offset
		}
	}
	return nil
}

// followStart moves the partitions whose first record was deleted before it could be read, and reports whether there
// were any. The client has named no offset there, so it has missed nothing.
func (r *reader) followStart(results []api.FetchResult) (moved bool) {
	for _, read := range results {
		p := r.positionOf(read.Partition)
		first, ok := r.earliest[p.partition]
		e, failed := errors.AsType[*api.Error](read.Err)
		if ok && failed && p.offset == first && e.Code == api.CodeOffsetOutOfRange && e.LogStart > first {
			p.offset = e.LogStart
			delete(r.earliest, p.partition)
			moved = true
		}
	}
	return moved
}

// start reads the parameters offset and time. exact is -1 unless they name an offset.
func (r *reader) start() (pos api.Position, exact record.Offset, err error) {
	pos = api.Position{Kind: api.PositionEarliest, Isolation: r.isolation}
	switch offset := r.query.Get("offset"); {
	case r.query.Has("time") && offset != "":
		return pos, -1, invalid("time", "cannot be combined with offset")
	case r.query.Has("time"):
		pos.Kind = api.PositionTimestamp
		if pos.Timestamp, err = parseTime(r.query.Get("time")); err != nil {
			return pos, -1, problemOf(err).in("time")
		}
		pos.Timestamp, r.timeWarning = secondsToMillis(r.query.Get("time"), pos.Timestamp)
	case offset == "latest":
		pos.Kind = api.PositionLatest
	case offset != "" && offset != "earliest":
		n, err := strconv.ParseUint(offset, 10, 63)
		if err != nil {
			return pos, -1, invalid("offset", "%.40q is not earliest, latest or an offset", offset)
		} else if n > 0 && len(r.cursor.positions) > 1 {
			return pos, -1, invalid("partition", "is required with an offset")
		}
		return pos, record.Offset(n), nil
	}
	return pos, -1, nil
}

func (r *reader) committed(t api.TopicMetadata) (map[int32]record.Offset, error) {
	out := map[int32]record.Offset{}
	if !r.query.Has("group") {
		return out, nil
	}
	// Asked by name, a coordinator catches up on partitions that it does not know yet.
	var tps []api.TopicPartition
	for _, p := range r.cursor.positions {
		tps = append(tps, api.TopicPartition{Topic: t.Name, Partition: p.partition})
	}
	offsets, err := r.broker.FetchOffsets(r.ctx, r.query.Get("group"), tps)
	for _, o := range offsets {
		if o.Topic == t.Name && o.Offset >= 0 {
			if o.Err != nil {
				return nil, o.Err
			}
			out[o.Partition] = o.Offset
		}
	}
	return out, err
}

// find returns the end for a time after the last record. It asks for the end first, so that it skips no new record.
func (r *reader) find(ctx context.Context, tp api.TopicPartition, pos api.Position) (_ record.Offset, err error) {
	var end record.Offset
	if pos.Kind == api.PositionTimestamp {
		if end, err = r.find(ctx, tp, api.Position{Kind: api.PositionLatest, Isolation: pos.Isolation}); err != nil {
			return 0, err
		}
	}
	found, err := r.broker.ListOffsetAnywhere(ctx, tp, pos)
	if found.Offset < 0 {
		return end, err
	}
	return found.Offset, err
}

// grow adds new partitions, from their first record.
func (r *reader) grow(t api.TopicMetadata) error {
	for p := len(r.cursor.positions); r.only < 0 && p < len(t.Partitions); p++ {
		if p == partitionsMax {
			return invalid("partition", "is required for a topic with more than %d partitions", partitionsMax)
		}
		r.cursor.positions = append(r.cursor.positions, position{partition: int32(p)})
	}
	return nil
}

// current returns the topic that the cursor belongs to. The cursor may come from a broker with newer metadata.
func (r *reader) current() (api.TopicMetadata, error) {
	last := r.cursor.positions[len(r.cursor.positions)-1].partition
	for synced := false; ; synced = true {
		switch t, err := r.topic(); {
		case err != nil:
			return t, err
		case topicTag(t) == r.cursor.topic && int(last) < len(t.Partitions):
			return t, r.grow(t)
		case synced:
			return t, refuse(http.StatusGone, "the cursor belongs to another topic, or to a deleted topic of this name")
		case !r.broker.SyncMetadata(r.ctx):
			return t, errStaleMetadata
		}
	}
}

// fetch waits for records. It fails for a partition without a leader only if no other one has made progress.
func (r *reader) fetch(ctx context.Context, wait time.Duration) ([]api.FetchResult, error) {
	t, err := r.current()
	if err != nil {
		return nil, err
	}
	req := api.FetchRequest{MaxBytes: readBytes, MaxWait: wait, Isolation: r.isolation}
	for _, i := range rand.Perm(len(r.cursor.positions)) { // so that a backlog in one partition starves no other
		p := r.cursor.positions[i]
		req.Partitions = append(req.Partitions, api.FetchPartition{ID: t.Partitions[p.partition].ID, Offset: p.offset,
			TopicPartition: api.TopicPartition{Topic: t.Name, Partition: p.partition}, MaxBytes: readBytes,
			MaxRecords: int(min(r.left, math.MaxInt32))})
	}
	results, err := anywhere.Fetch(ctx, r.broker, req)
	if err != nil {
		return nil, err
	}
	moved := r.followStart(results)
	if moved {
		return r.fetch(ctx, wait)
	}
	r.noteObstacles(results)
	progress := false
	for _, read := range results {
		if read.Err != nil && !anywhere.Transient(read.Err) {
			return nil, read.Err
		}
		err, progress = cmp.Or(err, read.Err), progress || read.Next > r.positionOf(read.Partition).offset
	}
	if !progress {
		return nil, err
	}
	return slices.DeleteFunc(results, func(read api.FetchResult) bool { return read.Err != nil }), nil
}

func (r *reader) positionOf(partition int32) *position {
	return &r.cursor.positions[partition-max(r.only, 0)]
}

// each moves the cursor past one record after the other, and visits it.
func (r *reader) each(results []api.FetchResult, visit func(int32, *record.Record) error) error {
	for i := range results {
		p := r.positionOf(results[i].Partition)
		err := anywhere.Records(&results[i], p.offset, func(rec *record.Record) error {
			p.offset, r.left = rec.Offset+1, r.left-1
			if err := visit(p.partition, rec); err != nil || r.left > 0 {
				return err
			}
			return errEnough
		})
		if errors.Is(err, errEnough) {
			break
		} else if err != nil {
			return err
		}
		p.offset = max(p.offset, results[i].Next)
	}
	return nil
}

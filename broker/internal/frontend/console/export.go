package console

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
	typed "github.com/flotilla-log/flotilla/proto/units"
)

// An export streams the lines of 'flotilla consume --read-committed -o json', partition by partition. It holds one
// chunk at a time. It reads a chunk under the budget of scans and sends it under that of pages, so a slow browser
// never keeps a decoder or a decompressed batch.

const (
	exportFetchBytes = 256 << 10
	// exportChunkBytes is the size from which a chunk takes no further record.
	exportChunkBytes = 2 << 20
	// exportRecordBytes bounds one record, whose JSON can be six times as large.
	exportRecordBytes = 8 << 20
	// exportHeaderBytes is what each header counts besides its name and value.
	exportHeaderBytes = 8
)

// exportRange has the offsets [next, end) of a partition that are still to be sent.
type exportRange struct {
	api.TopicPartition
	next, end record.Offset
	// byTime selects the timestamps [fromMs, untilMs) within those offsets.
	byTime          bool
	fromMs, untilMs int64
}

// download is the response of an export.
type download struct {
	w     http.ResponseWriter
	topic string
	begun bool
}

func (d *download) write(chunk []byte) error {
	if !d.begun {
		h := d.w.Header()
		h.Set("Content-Type", "application/x-ndjson")
		h.Set("Cache-Control", "no-store")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.topic + ".jsonl"}))
		d.begun = true
	}
	d.allow(server.StallTimeout + server.TransferTime(int64(len(chunk))))
	_, err := d.w.Write(chunk)
	return err
}

func (d *download) allow(wait time.Duration) {
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(wait)) // on a closed connection, writes fail too
}

func (c *Console) export(w http.ResponseWriter, r *http.Request) {
	q := c.admit(w, r)
	if q == nil {
		return
	}
	d := &download{w: w, topic: q.topicParam("topic")}
	switch err := c.sendExport(q, d); {
	case err == nil:
	case d.begun:
		// The response must not end normally, or the browser would take a part for the whole file.
		d.allow(-time.Hour)
		c.opts.Logger.Warn("a download has failed", "who", q.who, "topic", d.topic, "error", err)
	default:
		status, body := c.render(q, page{path: "/records", title: "Download failed"}, nil, err)
		send(w, r, status, body, "")
	}
}

func (c *Console) sendExport(q *request, d *download) error {
	ranges, err := c.exportRanges(q, d.topic)
	if err != nil {
		return err
	}
	for _, r := range ranges {
		for r.next < r.end {
			if c.opts.Stopping() {
				return api.Errorf(api.CodeRequestTimedOut, "the broker is stopping")
			}
			throttled := whole(q.broker).Throttled(api.UsesFetch)
			d.allow(throttled + server.StallTimeout)
			server.Pause(q.Context(), throttled)
			chunk, release, err := c.chargedChunk(q, &r)
			if err != nil {
				return err
			}
			err = d.write(chunk)
			release()
			if err != nil {
				return err
			}
		}
	}
	return d.write(nil)
}

// chargedChunk reads the next chunk, which counts as a page until release is called.
func (c *Console) chargedChunk(q *request, r *exportRange) (chunk []byte, release func(), _ error) {
	ctx, cancel := context.WithTimeout(q.Context(), lookTimeout)
	defer cancel()
	endScan, err := c.budgets.reserveScan(ctx, q.who)
	if err != nil {
		return nil, nil, err
	}
	defer endScan()
	chunk, err = r.read(ctx, q.broker)
	if err != nil {
		return nil, nil, err
	}
	release, err = c.budgets.reservePage(q.Request, cap(chunk))
	return chunk, release, err
}

var errChunkEnds = errors.New("the chunk takes no further record")

// read encodes some records, and advances next.
func (r *exportRange) read(ctx context.Context, b anywhere.Fetcher) (chunk []byte, _ error) {
	read, err := b.FetchAnywhere(ctx, api.FetchAnywhereRequest{TopicPartition: r.TopicPartition, Offset: r.next,
		MaxBytes: exportFetchBytes, Isolation: record.ReadCommitted})
	if err != nil {
		return nil, err
	}
	if read.Next <= r.next {
		return nil, api.Errorf(api.CodeRequestTimedOut, "%s: offset %d cannot be read at the moment: try again",
			placeOf(r.Topic, r.Partition), r.next)
	}
	decoders <- struct{}{}
	defer func() { <-decoders }()
	from := r.next
	r.next = read.Next
	err = anywhere.Records(&read, from, func(one *record.Record) error {
		if one.Offset >= r.end || len(chunk) >= exportChunkBytes {
			r.next = one.Offset
			return errChunkEnds
		}
		if r.byTime && (one.Timestamp < r.fromMs || one.Timestamp >= r.untilMs) {
			return nil
		}
		if exportSize(one) > exportRecordBytes {
			return api.Errorf(api.CodeMessageTooLarge, "the record %d@%d is larger than %s: export it with flotilla consume",
				r.Partition, one.Offset, bytesOf(exportRecordBytes))
		}
		complete := *one
		complete.Headers = properties.Complete(one)
		chunk = replay.AppendJSON(chunk, r.Topic, r.Partition, complete)
		return nil
	})
	if errors.Is(err, errChunkEnds) {
		err = nil
	}
	return chunk, err
}

func exportSize(r *record.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += exportHeaderBytes + len(h.Key) + len(h.Value)
	}
	return size
}

// exportRanges fixes the ends of all partitions before the first record is sent.
func (c *Console) exportRanges(q *request, topic string) ([]exportRange, error) {
	ctx, cancel := context.WithTimeout(q.Context(), lookTimeout)
	defer cancel()
	partition := strings.TrimSpace(q.FormValue("partition"))
	from, partition, err := takePosition(strings.TrimSpace(q.FormValue("from")), partition)
	if err != nil {
		return nil, err
	}
	until, partition, err := takePosition(strings.TrimSpace(q.FormValue("until")), partition)
	if err != nil {
		return nil, err
	}
	count, err := q.partitionsOf(topic)
	if err != nil {
		return nil, err
	}
	var first int32
	if partition != "" {
		first, err = partitionFor(partition, "", nil, count)
		if err != nil {
			return nil, err
		}
		count = 1
	}
	release, err := c.budgets.reserveScan(ctx, q.who)
	if err != nil {
		return nil, err
	}
	defer release()
	ranges, errs, now := make([]exportRange, count), make([]error, count), time.Now()
	eachOf(ctx, len(ranges), func(ctx context.Context, i int) {
		ranges[i].TopicPartition = api.TopicPartition{Topic: topic, Partition: first + int32(i)}
		errs[i] = ranges[i].resolve(ctx, q.broker, from, until, now)
	})
	return ranges, cmp.Or(errs...)
}

// resolve sets the range. from and until are offsets or times, or empty for the ends of the partition.
func (r *exportRange) resolve(ctx context.Context, b Broker, from, until string, now time.Time) error {
	list := func(kind api.PositionKind, ms int64) (record.Offset, error) {
		found, err := b.ListOffsetAnywhere(ctx, r.TopicPartition,
			api.Position{Kind: kind, Timestamp: ms, Isolation: record.ReadCommitted})
		return found.Offset, err
	}
	start, startErr := list(api.PositionEarliest, 0)
	end, endErr := list(api.PositionLatest, 0)
	if err := cmp.Or(startErr, endErr); err != nil {
		return err
	}
	offsetOf := func(text string, otherwise record.Offset) (_ record.Offset, ms int64, _ error) {
		if text == "" {
			return otherwise, replay.NoTime, nil
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
			return min(max(record.Offset(n), start), end), replay.NoTime, nil
		}
		ms, err := typed.ParseTime(text, now)
		if err != nil {
			return 0, 0, api.Errorf(api.CodeInvalidRequest, "%v", err)
		}
		found, err := list(api.PositionTimestamp, ms)
		if found < 0 {
			found = end
		}
		return min(found, end), ms, err
	}
	r.next, r.fromMs, startErr = offsetOf(from, start)
	r.end, r.untilMs, endErr = offsetOf(until, end)
	if err := cmp.Or(startErr, endErr); err != nil || r.untilMs == replay.NoTime || r.end == end {
		return err
	}
	// A record with a wrong timestamp must not end the export early.
	l, err := land(ctx, b, api.OffsetReset{TopicPartition: r.TopicPartition, To: r.end}, r.untilMs)
	if l.Warning != "" {
		r.end, r.byTime = end, true
	}
	return err
}

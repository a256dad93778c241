package console

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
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
	// fromMs and untilMs also select by timestamp, unless they are replay.NoTime. Timestamps need not be in order.
	fromMs, untilMs int64
	// wantedEnd is what end would be without open transactions.
	wantedEnd record.Offset
	warnings  partitionWarnings
	filter    *exportFilter
}

// download is the response of an export.
type download struct {
	w     http.ResponseWriter
	topic string
	begun bool
	// asks is set for a browser, which shows no headers. It gets the warnings as a page, with a link to the file.
	asks bool
	// confirmed is set for that link.
	confirmed bool
	warnings  []string
}

// errUnconfirmed ends an export before its first byte, to show its warnings.
var errUnconfirmed = errors.New("the export has warnings")

// exportWarningsView is the page that a browser gets in place of an incomplete file.
type exportWarningsView struct {
	Warnings []string
	Anyway   string
}

func (d *download) warn(warnings []string) error {
	d.warnings = append(d.warnings, warnings...)
	if d.asks && !d.begun && len(warnings) > 0 {
		return errUnconfirmed
	}
	return nil
}

// writeRecords skips an empty chunk, because until the first record the response can still report a problem.
func (d *download) writeRecords(chunk []byte) error {
	if len(chunk) == 0 {
		return nil
	}
	return d.write(chunk)
}

func (d *download) write(chunk []byte) error {
	if !d.begun {
		h := d.w.Header()
		h.Set("Content-Type", "application/x-ndjson")
		h.Set("Cache-Control", "no-store")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.topic + ".jsonl"}))
		for _, warning := range d.warnings {
			h.Add("Flotilla-Warning", mime.QEncoding.Encode("utf-8", warning))
		}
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
	d := &download{w: w, topic: q.topicParam("topic"), confirmed: q.FormValue("anyway") != ""}
	d.asks = strings.Contains(r.Header.Get("Accept"), "text/html") && !d.confirmed
	switch err := c.sendExport(q, d); {
	case err == nil:
	case errors.Is(err, errUnconfirmed):
		_, body := c.render(q, page{path: "/records", title: "Export", template: "export-warnings"},
			exportWarningsView{d.warnings, "/export?anyway=1&" + r.URL.Query().Encode()}, nil)
		send(w, r, http.StatusOK, body, "")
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
	ranges, err := exportRanges(q, d.topic)
	if err != nil {
		return err
	}
	filter, err := newExportFilter(q, d.topic)
	if err != nil {
		return err
	}
	if err := d.warn(c.exportWarnings(q, ranges)); err != nil {
		return err
	}
	for i := range ranges {
		ranges[i].filter = filter
	}
	// A warning must precede the first byte, and ".path=null" matches records that lack the path. So matches are
	// withheld until some record has the path, and then read again.
	withheld := false
	err = c.eachChunk(q, d, ranges, func(chunk []byte) error {
		if !d.confirmed && len(filter.warnings()) > 0 {
			withheld = withheld || len(chunk) > 0
			return nil
		}
		if withheld {
			return errPathFound
		}
		return d.writeRecords(chunk)
	})
	if err != nil && !errors.Is(err, errPathFound) {
		return err
	}
	if err := d.warn(filter.warnings()); err != nil {
		return err
	}
	if withheld {
		if err := c.eachChunk(q, d, ranges, d.writeRecords); err != nil {
			return err
		}
	}
	return d.write(nil)
}

var errPathFound = errors.New("a record has the filter's path")

// eachChunk reads the ranges from their start, and leaves them unchanged. A chunk may be empty.
func (c *Console) eachChunk(q *request, d *download, ranges []exportRange, use func(chunk []byte) error) error {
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
			err = use(chunk)
			release()
			if err != nil {
				return err
			}
		}
	}
	return nil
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
	r.filter.beginChunk(ctx)
	from := r.next
	r.next = read.Next
	err = anywhere.Records(&read, from, func(one *record.Record) error {
		late := one.Offset > from && r.filter.endsChunk()
		if one.Offset >= r.end || len(chunk) >= exportChunkBytes || late {
			r.next = one.Offset
			return errChunkEnds
		}
		if !r.selects(one.Timestamp) {
			return nil
		}
		complete := *one
		complete.Headers = properties.Complete(one)
		matches, err := r.filter.matches(complete)
		if err != nil || !matches {
			return err
		}
		if exportSize(one) > exportRecordBytes {
			return api.Errorf(api.CodeMessageTooLarge, "the record %d@%d is larger than %s: export it with flotilla consume",
				r.Partition, one.Offset, bytesOf(exportRecordBytes))
		}
		chunk = replay.AppendJSON(chunk, r.Topic, r.Partition, complete)
		return nil
	})
	if errors.Is(err, errChunkEnds) {
		err = nil
	}
	return chunk, err
}

func (r *exportRange) selects(ms int64) bool {
	early := r.fromMs != replay.NoTime && ms < r.fromMs
	late := r.untilMs != replay.NoTime && ms >= r.untilMs
	return !early && !late
}

func exportSize(r *record.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += exportHeaderBytes + len(h.Key) + len(h.Value)
	}
	return size
}

// exportRanges fixes the ends of all partitions before the first record is sent.
func exportRanges(q *request, topic string) ([]exportRange, error) {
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
	start, startErr := exportBoundOf(from)
	stop, stopErr := exportBoundOf(until)
	if err := cmp.Or(startErr, stopErr); err != nil {
		return nil, err
	}
	if stop.before(start) {
		return nil, api.Errorf(api.CodeInvalidRequest, "the export would stop before its start")
	}
	ranges, reached, errs := make([]exportRange, count), make([]bool, count), make([]error, count)
	eachOf(ctx, len(ranges), func(ctx context.Context, i int) {
		ranges[i].TopicPartition = api.TopicPartition{Topic: topic, Partition: first + int32(i)}
		reached[i], errs[i] = ranges[i].resolve(ctx, q.broker, start, stop)
	})
	if err := cmp.Or(errs...); err != nil || slices.Contains(reached, true) {
		return ranges, err
	}
	return nil, api.Errorf(api.CodeInvalidRequest, "offset %d is beyond the end", start.offset)
}

// exportBound is an offset, a time or neither. The part that was not given is -1.
type exportBound struct {
	offset record.Offset
	ms     int64
}

func exportBoundOf(text string) (exportBound, error) {
	if text == "" {
		return exportBound{-1, replay.NoTime}, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return exportBound{record.Offset(n), replay.NoTime}, nil
	}
	ms, err := parseTime(text)
	return exportBound{-1, ms}, err
}

func (b exportBound) before(other exportBound) bool {
	if b.offset >= 0 {
		return b.offset < other.offset
	}
	return b.ms != replay.NoTime && b.ms < other.ms
}

// resolve sets the range. It reports whether the partition reaches the offset to start at.
func (r *exportRange) resolve(ctx context.Context, b Broker, from, until exportBound) (reached bool, _ error) {
	list := func(kind api.PositionKind, ms int64) (record.Offset, error) {
		found, err := b.ListOffsetAnywhere(ctx, r.TopicPartition,
			api.Position{Kind: kind, Timestamp: ms, Isolation: record.ReadCommitted})
		return found.Offset, err
	}
	// The uncommitted end comes first, so that a record that arrives in between is not taken for a transaction.
	find := anywhere.Lookup(ctx, b, r.TopicPartition)
	logEnd, err := find(replay.LogEnd)
	if err != nil {
		return false, err
	}
	start, startErr := list(api.PositionEarliest, 0)
	end, endErr := list(api.PositionLatest, 0)
	if err := cmp.Or(startErr, endErr); err != nil {
		return false, err
	}
	r.next, r.end, r.fromMs, r.untilMs = max(start, from.offset), end, from.ms, until.ms
	last := max(end, record.Offset(logEnd))
	r.wantedEnd = last
	if until.offset >= 0 {
		r.end, r.wantedEnd = min(end, until.offset), min(last, until.offset)
	}
	if err := r.checkStart(find, from, until); err != nil {
		return false, err
	}
	if until.offset > last {
		r.warnings.add(r.TopicPartition, replay.BeyondEnd(int64(until.offset), int64(last)))
	}
	if from.ms == replay.NoTime {
		return from.offset <= last, nil
	}
	found, err := list(api.PositionTimestamp, from.ms)
	if found < 0 {
		found = end
	}
	r.next = found
	return true, err
}

package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/replay"
	"github.com/flotilla-log/flotilla/proto/topicname"
	typed "github.com/flotilla-log/flotilla/proto/units"
)

const (
	recordsShown = 50
	headersShown = 100 // of one record
	// scanBytes and scanTime bound what one page reads of a partition. The page says how far it came.
	scanBytes = 16 << 20
	scanTime  = 2 * time.Second
	// partitionsShown is how many partitions are looked into at once if none is chosen.
	partitionsShown = 64
	// batchBytes bounds a batch that is decompressed, and decodersMax how many are at a time, over all pages.
	batchBytes  = 64 << 20
	decodersMax = 2
)

var decoders = make(chan struct{}, decodersMax)

type recordsView struct {
	Topics     []string
	Topic      string
	Partitions int
	Partition  string // empty: all
	From, At   string
	StartNote  string // says how From, At and Live were understood
	Find       string
	Live       bool
	Rows       []recordRow
	// Scanned is how many records were looked at. Next is where a partition goes on; empty: at its end.
	Scanned int
	Next    string
	Note    string
	Command string
	// Warnings say what the page lacks, and ExportWarnings what only an export would lack.
	Warnings, ExportWarnings []string
}

// Every brings a live page up to date each second.
func (v *recordsView) Every() time.Duration {
	if v.Live {
		return time.Second
	}
	return 0
}

// recordRow is a record and what is known of its batch.
type recordRow struct {
	Partition   int32
	Offset      record.Offset
	Timestamp   int64
	Key, Value  content
	Headers     []headerRow
	TimeBy      string // who gave it its time
	Compression string
	Producer    int64 // -1: none
	Transaction string
}

type headerRow struct {
	Name  string
	Value content
}

// ID is the id attribute of the row's element.
func (r *recordRow) ID() string { return fmt.Sprintf("r%d-%d", r.Partition, r.Offset) }

func recordsPage(q *request) (any, string, error) {
	v := &recordsView{
		Topic: q.topicParam("topic"), Partition: q.FormValue("partition"), From: cmp.Or(q.FormValue("from"), "newest"),
		At:   strings.TrimSpace(q.FormValue("at")),
		Find: strings.TrimSpace(q.FormValue("find")), Live: q.FormValue("live") != "",
	}
	topics, err := q.topicsFrom("", topicsOffered)
	if err != nil {
		return nil, "", err
	}
	for _, t := range topics {
		v.Topics = append(v.Topics, t.Name)
		if t.Name == v.Topic {
			v.Partitions = int(t.Partitions)
		}
	}
	if v.Topic == "" {
		return v, "", nil
	}
	if v.Partitions == 0 {
		n, err := q.partitionsOf(v.Topic)
		if err != nil {
			return nil, "", err
		}
		v.Topics, v.Partitions = append(v.Topics, v.Topic), int(n)
	}
	if err := v.chooseStart(q.FormValue("shown-from"), q.FormValue("shown-at")); err != nil {
		return nil, "", err
	}
	v.Command = consumeCommand(v)
	return v, topicname.Shown(v.Topic), v.browse(q)
}

// unlistedTopic returns the error for a topic that ListTopics left out. It asks for the topic by name, so that a
// missing permission is written to the audit log. The page treats a hidden topic like one that does not exist.
func (q *request) unlistedTopic(name string) error {
	_, _ = q.broker.DescribeTopic(q.Context(), name)
	return api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
}

func consumeCommand(v *recordsView) string {
	words := []string{"consume", topicname.Shown(v.Topic)}
	if v.Partition != "" {
		words = append(words, "--partitions", v.Partition)
	}
	from := map[string]string{"newest": "last:50", "oldest": "earliest", "offset": "offset:" + v.At, "time": "time:" +
		v.At}[v.From]
	if v.Find != "" {
		words = append(words, "--filter", v.Find)
		if v.From == "newest" {
			from = "earliest" // last:50 would search only 50 records, and the page searches until it has 50 matches
		}
		if v.Live {
			from = "latest"
		}
	}
	words = append(words, "--from", from)
	if !v.Live {
		words = append(words, "--until", "end")
	}
	return command(words...)
}

// browse reads the partitions chosen, several at a time.
func (v *recordsView) browse(q *request) error {
	filter, err := search.Parse(v.Find)
	if err != nil {
		return api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	partitions := make([]int32, 0, v.Partitions)
	if v.Partition != "" {
		n, err := strconv.ParseInt(v.Partition, 10, 32)
		if err != nil || n < 0 || int(n) >= v.Partitions {
			return api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q has no partition %q: they are 0 to %d", v.Topic,
				v.Partition, v.Partitions-1)
		}
		partitions = append(partitions, int32(n))
	} else {
		for p := range min(v.Partitions, partitionsShown) {
			partitions = append(partitions, int32(p))
		}
		if v.Partitions > partitionsShown {
			v.note(fmt.Sprintf("Showing the first %d partitions. Select a partition to see others.", partitionsShown))
		}
	}
	scans := make([]*scan, len(partitions))
	errs := make([]error, len(partitions))
	share := scanBytes / min(len(partitions), 8)
	decoder := newSchemaDecoder(q, v.Topic)
	matcher := search.NewMatcher(filter)
	decoder.plain = matcher.HasPath()
	eachOf(q.Context(), len(partitions), func(ctx context.Context, i int) {
		scans[i] = &scan{broker: q.broker, tp: api.TopicPartition{Topic: v.Topic, Partition: partitions[i]},
			matcher: matcher, bytes: share, until: time.Now().Add(scanTime), decoder: decoder}
		errs[i] = scans[i].run(ctx, v.From, v.At)
	})
	if err := errors.Join(errs...); err != nil && !slices.Contains(errs, nil) {
		return errs[0]
	} else if err != nil {
		v.note("Some partitions cannot be read at the moment: " + err.Error() + ".")
	}
	v.addWarnings(scans, matcher, decoder)
	var early []string
	for i, s := range scans {
		v.Scanned += s.seen
		v.Rows = append(v.Rows, s.rows...)
		if s.cut && errs[i] == nil {
			early = append(early, strconv.Itoa(int(s.tp.Partition)))
		}
	}
	newest := v.From == "newest"
	slices.SortStableFunc(v.Rows, func(x, y recordRow) int {
		c := cmp.Or(cmp.Compare(x.Timestamp, y.Timestamp), cmp.Compare(x.Offset, y.Offset))
		if len(partitions) == 1 {
			c = cmp.Compare(x.Offset, y.Offset)
		}
		if newest {
			return -c
		}
		return c
	})
	more := len(v.Rows) > recordsShown || slices.ContainsFunc(scans, func(s *scan) bool { return s.next < s.end })
	if more && !newest && len(partitions) > 1 {
		v.note("More records follow. Select a partition to page through them, or export them.")
	}
	v.Rows = v.Rows[:min(len(v.Rows), recordsShown)]
	if s := scans[0]; len(partitions) == 1 && !newest && s.next < s.end {
		v.Next = strconv.FormatInt(int64(s.next), 10)
	}
	switch {
	case len(early) == 0:
	case v.Find == "" && newest:
		v.note("The records are large, so the newest ones may be missing here. Choose a partition, or an offset to " +
			"begin at.")
	case v.Find != "":
		v.note(fmt.Sprintf("The search reached its limit after %s. Select a partition and a start offset "+
			"or time.", plural(v.Scanned, "record")))
	}
	return nil
}

// scan looks for records in one partition.
type scan struct {
	broker  Broker
	tp      api.TopicPartition
	matcher *search.Matcher
	bytes   int // that may still be read
	until   time.Time
	decoder *schemaDecoder

	newest    bool // rows are the last matches, not the first
	rows      []recordRow
	seen      int
	next, end record.Offset
	cut       bool           // it ended for bytes or until
	warning   string         // about the start
	bounds    record.Offsets // as of the last read
}

func (s *scan) run(ctx context.Context, from, at string) error {
	start, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionEarliest})
	if err != nil {
		return err
	}
	end, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionLatest})
	if err != nil {
		return err
	}
	s.end = end.Offset
	switch from {
	case "newest":
		return s.backwards(ctx, start.Offset)
	case "offset":
		n, err := strconv.ParseInt(at, 10, 64)
		if err != nil || n < 0 {
			return api.Errorf(api.CodeInvalidRequest, "%q is not an offset: use a number, 0 or greater", at)
		}
		if n < int64(start.Offset) {
			s.warning = replay.Deleted(int64(start.Offset))
		} else if n > int64(end.Offset) {
			s.warning = replay.BeyondEnd(n, int64(end.Offset))
		}
		return s.forwards(ctx, min(max(record.Offset(n), start.Offset), end.Offset), end.Offset)
	case "time":
		ms, err := parseTime(at)
		if err != nil {
			return err
		}
		s.warning, err = anywhere.Lookup(ctx, s.broker, s.tp).CheckTime(ms)
		if err != nil {
			return err
		}
		found, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionTimestamp, Timestamp: ms})
		if err != nil || found.Offset < 0 {
			s.next = s.end
			return err
		}
		return s.forwards(ctx, found.Offset, end.Offset)
	}
	return s.forwards(ctx, start.Offset, end.Offset)
}

// parseTime returns Unix milliseconds. A time without a zone is UTC, as on the command line.
func parseTime(s string) (int64, error) {
	ms, err := typed.ParseTime(s, time.Now())
	if err != nil {
		return 0, api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	return ms, nil
}

// backwards reads ever larger pieces from the end until there are enough matches.
func (s *scan) backwards(ctx context.Context, start record.Offset) error {
	s.newest = true
	gaps, err := record.FindGaps(start, s.end, anywhere.ReadFunc(ctx, s.broker, s.tp))
	if err != nil {
		return err
	}
	var found []recordRow
	for to, step := s.end, record.Offset(recordsShown); to > start && len(found) < recordsShown && !s.cut; step *= 4 {
		from := max(start, gaps.Shift(to, -int64(step)))
		s.rows = nil
		if err := s.forwards(ctx, from, to); err != nil {
			return err
		}
		found = append(s.rows, found...)
		to = from
	}
	s.rows = found[max(0, len(found)-recordsShown):]
	return nil
}

// full says that no more matches are wanted.
func (s *scan) full() bool { return !s.newest && len(s.rows) >= recordsShown }

// forwards collects matches with offsets in [from, to).
func (s *scan) forwards(ctx context.Context, from, to record.Offset) error {
	for s.next = from; s.next < to && !s.full(); {
		if s.cut = s.bytes <= 0 || time.Now().After(s.until); s.cut {
			return nil
		}
		req := api.FetchAnywhereRequest{TopicPartition: s.tp, Offset: s.next, MaxBytes: min(s.bytes, 1<<20)}
		if to-s.next <= recordsShown {
			req.MaxBytes = min(req.MaxBytes, 64<<10) // a few records rarely need more
		}
		read, err := s.broker.FetchAnywhere(ctx, req)
		if err != nil {
			return err
		}
		s.bytes -= max(read.Bytes, 1<<10)
		s.bounds = read.Offsets
		fates := s.fates(ctx, req, &read)
		for _, b := range read.Batches {
			if err := s.take(b, fates, to); err != nil {
				return err
			}
		}
		if read.Next <= s.next && !s.full() {
			return nil // retention was faster
		}
		if !s.full() {
			s.next = read.Next
		}
	}
	return nil
}

// fates says what became of the transactions in a read. It asks only if there are any.
func (s *scan) fates(
	ctx context.Context, req api.FetchAnywhereRequest, read *api.FetchResult,
) func(record.Header) string {
	var aborted []record.AbortedTransaction
	if slices.ContainsFunc(read.Batches, func(b []byte) bool {
		h, err := record.ParseHeader(b)
		return err == nil && h.Attributes.IsTransactional()
	}) {
		req.Isolation = record.ReadCommitted
		if r, err := s.broker.FetchAnywhere(ctx, req); err == nil {
			aborted = r.Aborted
		}
	}
	return func(h record.Header) string {
		switch {
		case !h.Attributes.IsTransactional():
			return ""
		case h.BaseOffset >= read.Stable:
			return "not yet visible to read_committed consumers"
		case slices.ContainsFunc(aborted, func(a record.AbortedTransaction) bool {
			return a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset
		}):
			return "aborted: not visible to read_committed consumers"
		}
		return "committed"
	}
}

// take looks at the records of a batch with offsets in [s.next, to).
func (s *scan) take(batch []byte, fate func(record.Header) string, to record.Offset) error {
	h, err := record.ParseHeader(batch)
	if err != nil || h.Attributes.IsControl() {
		return err
	}
	decoders <- struct{}{}
	defer func() { <-decoders }()
	by := "the producer"
	if h.Attributes.TimestampType() == record.LogAppendTime {
		by = "the broker"
	}
	err = record.Walk(batch, batchBytes, func(r *record.Record) error {
		if r.Offset < s.next || r.Offset >= to || s.full() {
			return nil
		}
		s.next = r.Offset + 1
		key, value := s.decoder.record(r)
		r.Key, r.Value, r.Headers = key.data, value.data, properties.Complete(r)
		s.seen++
		matches := s.matcher.Match(r, value.plain)
		if !matches {
			return nil
		}
		row := recordRow{
			Partition: s.tp.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: key.content(),
			Value:  value.content(),
			TimeBy: by, Compression: h.Attributes.Compression().String(), Producer: h.ProducerID, Transaction: fate(h),
		}
		for _, f := range r.Headers[:min(len(r.Headers), headersShown)] {
			row.Headers = append(row.Headers, headerRow{f.Key, contentOf(f.Value)})
		}
		if s.rows = append(s.rows, row); s.newest && len(s.rows) > recordsShown {
			s.rows = slices.Delete(s.rows, 0, 1)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s/%d: the batch at offset %d: %w", s.tp.Topic, s.tp.Partition, h.BaseOffset, err)
	}
	return nil
}

// content is a key, a value or a header as people read it.
type content struct {
	Null  bool
	Kind  string // JSON, text or hex
	Short string // one line
	Full  string
	Size  int64
	Cut   bool // Full is only the beginning
	// Schema names the schema that decoded it, or says why that failed.
	Schema string
}

const (
	shortRunes = 160
	fullBytes  = 64 << 10
	hexBytes   = 4 << 10
)

func contentOf(b []byte) content {
	if b == nil {
		return content{Null: true, Short: "null"}
	}
	c := content{Size: int64(len(b)), Cut: len(b) > fullBytes}
	shown := b[:min(len(b), fullBytes)]
	if c.Cut { // not in the middle of a character
		for n := 0; n < utf8.UTFMax && !utf8.Valid(shown); n++ {
			shown = shown[:len(shown)-1]
		}
	}
	switch {
	case !readable(shown):
		c.Kind, c.Cut = "hex", len(b) > hexBytes
		c.Full = hex.Dump(b[:min(len(b), hexBytes)])
		c.Short = hex.EncodeToString(b[:min(len(b), shortRunes/4)])
		return c
	case !c.Cut && len(b) > 1 && (b[0] == '{' || b[0] == '[') && json.Valid(b) && flat(b):
		c.Kind = "JSON"
		var out strings.Builder
		e := json.NewEncoder(&out)
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		_ = e.Encode(json.RawMessage(b)) // it is valid
		c.Full = strings.TrimSuffix(out.String(), "\n")
	default:
		c.Kind, c.Full = "text", string(shown)
	}
	short := []rune(strings.Join(strings.Fields(string(shown[:min(len(shown), 4*shortRunes)])), " "))
	c.Short = string(short[:min(len(short), shortRunes)])
	if len(short) > shortRunes || len(shown) > 4*shortRunes {
		c.Short += "…"
	}
	return c
}

// flat says that valid JSON is not nested too deeply to be indented. Each token is indented by its depth, so the sum of
// the depths has to stay within four times the length.
func flat(b []byte) bool {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	for depth, indents := 0, 0; indents <= 4*len(b); indents += depth {
		switch token, err := d.Token(); {
		case err != nil:
			return true
		case token == json.Delim('[') || token == json.Delim('{'):
			depth++
		case token == json.Delim(']') || token == json.Delim('}'):
			depth--
		}
	}
	return false
}

func readable(b []byte) bool {
	return utf8.Valid(b) &&
		!strings.ContainsFunc(string(b), func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}

// partitionFor is the partition asked for, else the one of the key, as clients choose it.
func partitionFor(asked, partitioner string, key []byte, partitions int32) (int32, error) {
	switch {
	case asked != "":
		n, err := strconv.ParseInt(asked, 10, 32)
		if err != nil || n < 0 || int32(n) >= partitions {
			return 0, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no partition %q: they are 0 to %d", asked,
				partitions-1)
		}
		return int32(n), nil
	case key != nil:
		return keyhash.Partition(partitioner, key, partitions), nil
	}
	return rand.Int32N(partitions), nil
}

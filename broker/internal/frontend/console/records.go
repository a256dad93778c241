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
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/topicname"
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
	// Scanned is how many records were looked at.
	Scanned int
	// Older and Newer are the addresses of the neighbouring pages, if there are any.
	Older, Newer string
	Note         string
	Command      string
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

// chosenPartitions returns the partition in the form, or else the first ones.
func (v *recordsView) chosenPartitions() (partitions []int32, _ error) {
	if v.Partition != "" {
		n, err := strconv.ParseInt(v.Partition, 10, 32)
		if err != nil || n < 0 || int(n) >= v.Partitions {
			return nil, api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q has no partition %q: they are 0 to %d",
				v.Topic, v.Partition, v.Partitions-1)
		}
		return []int32{int32(n)}, nil
	}
	for p := range min(v.Partitions, partitionsShown) {
		partitions = append(partitions, int32(p))
	}
	if v.Partitions > partitionsShown {
		v.note(fmt.Sprintf("Showing the first %d partitions. Select a partition to see others.", partitionsShown))
	}
	return partitions, nil
}

// browse reads the partitions chosen, several at a time.
func (v *recordsView) browse(q *request) error {
	filter, err := search.Parse(v.Find)
	if err != nil {
		return api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	partitions, err := v.chosenPartitions()
	if err != nil {
		return err
	}
	cursor, err := v.cursorOf(q, len(partitions))
	if err != nil {
		return err
	}
	scans := make([]*scan, len(partitions))
	share := scanBytes / min(len(partitions), 8)
	decoder := newSchemaDecoder(q, v.Topic)
	matcher := search.NewMatcher(filter)
	decoder.plain = matcher.HasPath()
	eachOf(q.Context(), len(partitions), func(ctx context.Context, i int) {
		s := &scan{broker: q.broker, tp: api.TopicPartition{Topic: v.Topic, Partition: partitions[i]},
			matcher: matcher, bytes: share, until: time.Now().Add(scanTime), decoder: decoder, newest: cursor.backwards}
		s.err = s.run(ctx, v.From, v.At, cursor.offsets[i])
		scans[i] = s
	})
	if err := v.sumUp(scans); err != nil {
		return err
	}
	v.addWarnings(scans, matcher, decoder)
	v.Rows = takeRows(scans, cursor.backwards)
	if cursor.backwards != (v.From == "newest") { // all pages have the order of the first
		slices.Reverse(v.Rows)
	}
	v.linkPages(scans, cursor)
	return nil
}

// sumUp counts the scanned records, and notes the scans that have failed or ended early. It drops the rows of those
// that have failed, and returns an error if all have.
func (v *recordsView) sumUp(scans []*scan) error {
	var errs []error
	early := false
	for _, s := range scans {
		if s.err != nil {
			errs, s.rows = append(errs, s.err), nil
			continue
		}
		v.Scanned += s.seen
		early = early || s.cut
	}
	if len(errs) == len(scans) {
		return errs[0]
	}
	if len(errs) > 0 {
		v.note("Some partitions cannot be read at the moment: " + errors.Join(errs...).Error() + ".")
	}
	if early {
		v.note(fmt.Sprintf("The page reached its read limit after %s. The next page continues from there.",
			plural(v.Scanned, "record")))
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

package console

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// recordView is the page of one record: its content, and its state for each reader.
type recordView struct {
	api.TopicPartition
	Offset record.Offset
	// Reader, unless it is empty, is the only name that was traced.
	Reader string
	// Record is nil if the log lacks it, or if the caller may not read it.
	Record *recordRow
	// Summary is empty if the trace has failed.
	Summary string
	// Notes say what is missing, and why.
	Notes   []string
	Tally   []stateCount
	Rows    []progressRow
	Omitted int64
	Pager
	Path, Command string
}

type stateCount struct {
	State string
	Count int
}

type progressRow struct {
	readers.Progress
	Link, Connection string
}

// probablyDead is the title of an unknown state with a dead letter, which may be that of an equal message.
const probablyDead = "probably dead-lettered"

// stateTitles has the states in the order of the page's tally.
var stateTitles = []struct {
	state readers.State
	title string
}{
	{readers.Waiting, "ready"}, {readers.Scheduled, "delayed"}, {readers.InFlight, "in flight"},
	{readers.Done, "done"}, {readers.Filtered, "filtered out"}, {readers.DeadLettered, "dead-lettered"},
	{readers.Expired, "expired"}, {readers.BeforeStart, "before its start"}, {readers.Skipped, "skipped"},
	{readers.Undetermined, "unknown"}, {"", probablyDead},
}

// Title names the state.
func (r progressRow) Title() string {
	if r.State == readers.Undetermined && r.DeadLetter != nil {
		return probablyDead
	}
	for _, s := range stateTitles {
		if s.state == r.State {
			return s.title
		}
	}
	return string(r.State)
}

// Alarming is true if the reader has lost the message, or probably has.
func (r progressRow) Alarming() bool { return r.DeadLetter != nil || r.State == readers.Expired }

// Pending is true if the reader has yet to finish with the message.
func (r progressRow) Pending() bool {
	return r.State == readers.Waiting || r.State == readers.Scheduled || r.State == readers.InFlight
}

func recordLink(topic string, partition int32, offset record.Offset) string {
	return link("/record", "topic", topic, "partition", partition, "offset", int64(offset))
}

// connectionLink leads to the connection with an address, or to the clients at a host. It is empty without an address.
func connectionLink(address string) string {
	if address == "" {
		return ""
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		return link("/clients", "address", address)
	}
	return link("/connection", "address", address)
}

func recordPage(q *request) (any, string, error) {
	topic := q.topicParam("topic")
	partition, errPartition := strconv.ParseUint(q.FormValue("partition"), 10, 31)
	offset, errOffset := strconv.ParseUint(strings.TrimSpace(q.FormValue("offset")), 10, 62)
	if topic == "" || errPartition != nil || errOffset != nil {
		return nil, "", api.Errorf(api.CodeInvalidRequest,
			"a record needs a topic, a partition and an offset: open it from the page Records")
	}
	v := &recordView{TopicPartition: api.TopicPartition{Topic: topic, Partition: int32(partition)},
		Offset: record.Offset(offset), Reader: q.FormValue("reader")}
	title := fmt.Sprintf("%s %d@%d", topicname.Shown(topic), partition, offset)
	v.Path, v.Command = recordLink(topic, v.Partition, v.Offset), v.traceCommand()
	trace, err := readers.TraceOf(q.Context(), q.broker.(api.Broker),
		readers.TraceRequest{TopicPartition: v.TopicPartition, Offset: v.Offset, Reader: v.Reader})
	switch {
	case err == nil:
		v.showTrace(q, &trace)
	case api.CodeOf(err) == api.CodePolicyViolation: // the feature level is too low, and the record can still be read
		v.Notes = append(v.Notes, "The readers are unavailable: "+err.Error())
	default:
		return nil, title, err
	}
	if err != nil || trace.Presence.HasRecord() {
		v.readRecord(q)
	}
	return v, title, nil
}

func (v *recordView) traceCommand() string {
	words := []string{"trace"}
	if v.Reader != "" {
		words = append(words, "--reader="+v.Reader)
	}
	if strings.HasPrefix(v.Topic, "-") {
		words = append(words, "--")
	}
	return command(append(words, topicname.Shown(v.Topic), fmt.Sprintf("%d@%d", v.Partition, v.Offset))...)
}

func (v *recordView) readRecord(q *request) {
	s := &scan{broker: q.broker, tp: v.TopicPartition, bytes: scanBytes, until: time.Now().Add(scanTime),
		decoder: newSchemaDecoder(q, v.Topic), matcher: search.NewMatcher()}
	switch err := s.forwards(q.Context(), v.Offset, v.Offset+1); {
	case err != nil && ops.IsRefusal(err):
		v.Notes = append(v.Notes, "The record's content needs the permission to read the topic.")
	case err != nil:
		v.Notes = append(v.Notes, "The record's content is unavailable: "+err.Error())
	case len(s.rows) > 0:
		v.Record = &s.rows[0]
	}
}

func (v *recordView) showTrace(q *request, trace *readers.Trace) {
	v.Summary, v.Omitted = trace.Summary(), trace.Omitted
	for _, u := range trace.Unavailable {
		v.Notes = append(v.Notes, u.Sentence())
	}
	rows, counts := make([]progressRow, len(trace.Readers)), map[string]int{}
	for i, p := range trace.Readers {
		rows[i].Progress = p
		counts[rows[i].Title()]++
	}
	for _, s := range stateTitles {
		if n := counts[s.title]; n > 0 {
			v.Tally = append(v.Tally, stateCount{s.title, n})
		}
	}
	v.Rows, v.Pager = choose(q, rows,
		func(r progressRow) string { return r.Name + " " + r.Kind.Title() + " " + r.Title() })
	for i := range v.Rows {
		r := &v.Rows[i]
		r.Link = readerLink(v.Topic, r.Kind, r.Name)
		r.Connection = connectionLink(r.Holder.Address)
	}
}

package pulsarhttp

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"
	"unicode/utf16"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const peekMax = 1000

var errNoMessage = refuse(http.StatusNotFound, "Message not found")

func lastMessageID(_ *request, t *admin.Topic, s pulsar.Stats) (any, error) {
	return object{"ledgerId": t.Ledger, "entryId": s.Last.Entry, "partitionIndex": t.Name.Partition,
		"batchIndex": s.Last.Index}, nil
}

func getMessage(q *request, t *admin.Topic, s pulsar.Stats) (any, error) {
	ledger, err := q.number("ledger")
	entry, err2 := q.number("entry")
	if err = cmp.Or(err, err2); err != nil {
		return nil, err
	}
	id := t.Ledger.EntryID(ledger, entry)
	if id < s.Start || id >= s.End {
		return nil, errNoMessage
	}
	if err := server.Throttle(q.ctx, q.broker, api.UsesFetch); err != nil {
		return nil, err
	}
	return q.entry(t, id)
}

func peek(q *request, t *admin.Topic, s pulsar.Stats) (any, error) {
	n, err := q.number("position")
	if err != nil || n < 1 || n > peekMax {
		return nil, refuse(http.StatusPreconditionFailed, "the position must be from 1 to %d", peekMax)
	}
	sub, err := q.peeked(t, s)
	if err != nil || sub.Backlog == 0 {
		return nil, cmp.Or(err, errNoMessage)
	}
	if err := server.Throttle(q.ctx, q.broker, api.UsesFetch); err != nil {
		return nil, err
	}
	ref := pulsar.Ref{TopicPartition: t.TopicPartition, Subscription: sub.Name}
	id, err := pulsar.Peek(q.ctx, q.broker, pulsar.PeekRequest{Ref: ref, Preceding: n - 1})
	if err != nil || id == pulsar.Latest {
		return nil, cmp.Or(err, errNoMessage)
	}
	// For the first position, a leader of an earlier release answers with the start of the log.
	return q.entry(t, max(id, sub.MarkDelete+1))
}

// peeked returns the subscription of a peek. As in Pulsar, a missing one is created at the earliest message.
func (q *request) peeked(t *admin.Topic, s pulsar.Stats) (pulsar.SubscriptionStats, error) {
	sub, err := q.subscription(s)
	if err == nil || q.fromBrowser() {
		return sub, err
	}
	err = q.alterAll(t, pulsar.AlterRequest{Ref: pulsar.Ref{Subscription: q.subscriptionName()}, Action: pulsar.Create,
		To: pulsar.Position{Entry: pulsar.Earliest}, Ledger: t.Ledger})
	if err != nil && api.CodeOf(err) != pulsar.CodeExists {
		return sub, err
	}
	s, err = pulsar.Describe(q.ctx, q.broker, t.TopicPartition)
	if err != nil {
		return sub, err
	}
	return q.subscription(s)
}

// entry returns the entry that spans an offset, and holds its memory until the request ends. The caller has waited for
// the quota.
func (q *request) entry(t *admin.Topic, at record.Offset) (any, error) {
	_, memory := q.deliveries.Begin(q.ctx, 0)
	if memory == nil {
		return q.readEntry(t, at)
	}
	reserved := memory.Enter(q.ctx, requestTimeout)
	if !reserved {
		return nil, server.ErrNoMemory
	}
	defer func() { context.AfterFunc(q.Context(), memory.Close) }() // after the last use below
	result, err := q.readEntry(t, at)
	r, _ := result.(reply) // it is empty after an error
	memory.Leave(int64(len(r.body)))
	context.AfterFunc(q.Context(), memory.Sending(server.ConnOf(q.Request)))
	return result, err
}

func (q *request) readEntry(t *admin.Topic, at record.Offset) (any, error) {
	read, err := q.broker.FetchAnywhere(q.ctx, api.FetchAnywhereRequest{TopicPartition: t.TopicPartition, Offset: at,
		MaxBytes: 1, Isolation: record.ReadCommitted})
	if err = cmp.Or(err, read.Err); err != nil {
		return nil, err
	}
	var records []record.Record
	batches, err := record.Visible(read.Batches, read.Aborted)
	if len(batches) > 0 { // MaxBytes admits only one
		records, err = t.Ledger.Decode(batches[0], q.host.MaxMessageBytes)
	}
	if err != nil {
		return nil, err
	}
	for len(records) > 0 {
		e := pulsar.FirstEntry(records, read.Next)
		if e.ID <= at && at < e.End() {
			return q.entryReply(t, &e)
		}
		records = records[len(e.Records):]
	}
	return nil, errNoMessage
}

// entryReply has the payload as a consumer gets it, and the metadata in headers. Java's client needs their exact case.
func (q *request) entryReply(t *admin.Topic, e *pulsar.Entry) (any, error) {
	content := stored.Append(nil, e, q.host.MaxMessageBytes)
	size := 4 + binary.BigEndian.Uint32(content)
	var m wire.Metadata
	err := wire.Unmarshal(content[4:size], &m)
	h := http.Header{"Content-Type": {"application/octet-stream"}}
	set := func(name, value string) {
		if value != "" {
			h["X-Pulsar-"+name] = []string{value}
		}
	}
	set("Message-ID", position(t, e.ID))
	set("producer-name", m.Producer)
	set("sequence-id", strconv.FormatInt(m.Sequence, 10))
	set("partition-key", string(m.Key))
	set("Base64-ordering-key", base64.StdEncoding.EncodeToString(m.OrderingKey))
	set("Base64-schema-version", base64.StdEncoding.EncodeToString(m.SchemaVersion))
	set("Base64-schema-version-b64encoded", base64.StdEncoding.EncodeToString(m.SchemaVersion)) // for Java's client
	set("uncompressed-size", fmt.Sprint(m.UncompressedSize))
	set("Is-Encrypted", strconv.FormatBool(len(m.EncryptionKeys) > 0))
	set("txn-uncommitted", "false")
	set("PROPERTY", propertiesHeader(m.Properties))
	times := map[string]int64{"publish": m.PublishTime, "event": int64(m.EventTime), "deliver-at": m.DeliverAt}
	for name, ms := range times {
		if ms > 0 {
			set(name+"-time", time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
		}
	}
	if m.Base64Key {
		set("partition-key-b64-encoded", "true")
	}
	if m.NullValue {
		set("null-value", "true")
	}
	if m.HighestSequence > m.Sequence {
		set("highest-sequence-id", fmt.Sprint(m.HighestSequence))
	}
	if m.Chunks > 1 && m.Chunk != nil {
		set("uuid", m.UUID)
		set("total-chunk-msg-size", fmt.Sprint(m.ChunkedSize))
		set("num-chunks-from-msg", fmt.Sprint(m.Chunks))
		set("PROPERTY-TOTAL-CHUNKS", fmt.Sprint(m.Chunks))
		set("chunk-id", fmt.Sprint(*m.Chunk))
		set("PROPERTY-CHUNK-ID", fmt.Sprint(*m.Chunk))
	}
	if m.BatchSize != nil {
		set("num-batch-message", strconv.Itoa(int(*m.BatchSize)))
		set("batch-size", fmt.Sprint(len(content)-int(size)+4)) // Pulsar counts the length of the metadata too
	}
	return reply{http.StatusOK, h, content[size:]}, err
}

// propertiesHeader returns a JSON object in ASCII.
func propertiesHeader(list []wire.Property) string {
	properties := map[string]string{}
	for _, p := range list {
		properties[p.Key] = string(p.Value)
	}
	text, _ := json.Marshal(properties)
	var out []byte
	for _, unit := range utf16.Encode([]rune(string(text))) {
		if unit <= '~' {
			out = append(out, byte(unit))
		} else {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return string(out)
}

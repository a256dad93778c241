package keyservice

import (
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A conditional append has a call of its own. An older broker would skip a new field of the plain append.
var (
	methodRead = calls.Method[readCall, keys.Page]{Number: peercall.KeysRead, Request: readFields,
		Response: pageFields}
	methodAppend = calls.Method[appendCall, appendReply]{Number: peercall.KeysAppend, Request: appendFields,
		Response: replyFields}
)

type readCall struct {
	location
	history    bool
	from       record.Offset
	maxRecords int
}

type appendCall struct {
	location
	last     record.Offset
	batch    []byte
	appendID string
}

type appendReply struct {
	last                record.Offset // of the append; after a conflict, of the key
	duplicate, conflict bool
}

func locationFields(f *calls.Fields, l *location) {
	calls.TopicPartition(f, &l.tp)
	calls.Uint(f, &l.id)
	calls.Bytes(f, &l.key)
}

func readFields(f *calls.Fields, c *readCall) {
	calls.Part(f, &c.location, locationFields)
	calls.Bool(f, &c.history)
	calls.Int(f, &c.from)
	calls.Int(f, &c.maxRecords)
}

func pageFields(f *calls.Fields, p *keys.Page) {
	calls.Int(f, &p.Partition)
	calls.List(f, &p.Records, recordFields)
	calls.Int(f, &p.Next)
	calls.Bool(f, &p.More)
	calls.Bool(f, &p.Pending)
	calls.Int(f, &p.LogStart)
}

func recordFields(f *calls.Fields, r *record.Record) {
	calls.Int(f, &r.Offset)
	calls.Int(f, &r.Timestamp)
	calls.Bytes(f, &r.Key)
	nullable(f, &r.Value)
	calls.List(f, &r.Headers, func(f *calls.Fields, h *record.HeaderField) {
		calls.String(f, &h.Key)
		nullable(f, &h.Value)
	})
}

// nullable keeps empty and null apart.
func nullable(f *calls.Fields, b *[]byte) {
	present := *b != nil
	calls.Bool(f, &present)
	if calls.Bytes(f, b); present && *b == nil {
		*b = []byte{}
	}
}

func appendFields(f *calls.Fields, c *appendCall) {
	calls.Part(f, &c.location, locationFields)
	calls.Int(f, &c.last)
	calls.Bytes(f, &c.batch)
	calls.String(f, &c.appendID)
}

func replyFields(f *calls.Fields, r *appendReply) {
	calls.Int(f, &r.last)
	calls.Bool(f, &r.duplicate)
	calls.Bool(f, &r.conflict)
}

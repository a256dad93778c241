// Package keys is what front ends know of reads and conditional appends by key. Package keyservice implements it.
package keys

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// NoOffset is the last offset of a key without records.
	NoOffset record.Offset = -1
	// IDHeader holds AppendRequest.ID in the last record of an append.
	IDHeader = "flotilla-append-id"

	KeyBytesMax = 64 << 10
	IDBytesMax  = 128
	// RecordsMax bounds a page and an append.
	RecordsMax = 10_000
	// PageBytes bounds a page, except for its first record.
	PageBytes = 1 << 20
)

// Operations are served by any broker. They are linearizable.
type Operations interface {
	ReadKey(context.Context, ReadRequest) (Page, error)
	// AppendKey stores all records or none. The outcome is unknown only after api.CodeRequestTimedOut.
	AppendKey(context.Context, AppendRequest) (Appended, error)
}

// The entries of Operations.
var (
	OpReadKey = ops.Declare(Operations.ReadKey, &ops.Op{Name: "ReadKey",
		Resource: api.ResourceTopic, Permission: api.OpRead, Check: ops.Twice, Tenant: ops.InArg, Quota: ops.FetchBytes})
	OpAppendKey = ops.Declare(Operations.AppendKey, &ops.Op{Name: "AppendKey",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Tenant: ops.InArg, Quota: ops.ProduceBytes})
)

// Read calls ReadKey through the interceptors of b.
func Read(ctx context.Context, b api.Broker, req ReadRequest) (Page, error) {
	return ops.Invoke(ctx, b, OpReadKey, Operations.ReadKey, req)
}

// Append calls AppendKey through the interceptors of b.
func Append(ctx context.Context, b api.Broker, req AppendRequest) (Appended, error) {
	return ops.Invoke(ctx, b, OpAppendKey, Operations.AppendKey, req)
}

// Ref names a key.
type Ref struct {
	Topic     string
	Key       []byte
	Partition *int32 // nil: by the topic's partitioner
	// LeaderOnly is for clients that find leaders themselves. The broker neither forwards nor retries.
	LeaderOnly bool
}

// Target names the resource for ACLs.
func (r Ref) Target() string { return r.Topic }

// Translate implements tenancy.Translatable, also for the requests that embed a Ref.
func (r *Ref) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// ReadRequest asks for the latest record of a key, or with History for its records from an offset on.
type ReadRequest struct {
	Ref
	History    bool
	From       record.Offset
	MaxRecords int // 0: RecordsMax
}

// Page holds records of one key, oldest first.
type Page struct {
	Partition int32
	Records   []record.Record
	Next      record.Offset // From of the next page
	More      bool          // a limit ended the page, which may be empty
	Pending   bool          // a record in an open transaction was left out
	LogStart  record.Offset
}

// QuotaBytes is the size of the records.
func (p Page) QuotaBytes() int { return sizeOf(p.Records, nil) }

// AppendRequest appends if the key's last offset is Last.
type AppendRequest struct {
	Ref
	Last        *record.Offset  // required
	Records     []record.Record // a nil key stands for Ref.Key
	Compression record.Compression
	// ID, if set, lets the leader recognize a repeated request as long as the records are in the log.
	ID string
	// Producer, if set, does the same by idempotence. Each append has an epoch of its own.
	Producer api.ProducerID
}

// QuotaBytes is the size of the records.
func (r AppendRequest) QuotaBytes() int { return sizeOf(r.Records, r.Key) }

// RecordCount is the number of records, for the list of a topic's producers.
func (r AppendRequest) RecordCount() int { return len(r.Records) }

func sizeOf(records []record.Record, key []byte) (n int) {
	for _, r := range records {
		n += max(len(r.Key), len(key)) + len(r.Value)
		for _, h := range r.Headers {
			n += len(h.Key) + len(h.Value)
		}
	}
	return n
}

// Appended says where an append ended.
type Appended struct {
	Partition int32
	Last      record.Offset
	Duplicate bool // an earlier attempt had stored the records
}

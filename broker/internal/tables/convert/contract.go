package convert

import (
	"context"
	"errors"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Position is how far a table is in one partition. It is a stored format, in the table's properties.
type Position struct {
	// Next is the first offset that the table has not passed.
	Next record.Offset `json:"next"`
	// Last identifies the newest record that the table has. It is nil until there is one.
	Last *RecordID `json:"last,omitempty"`
}

// RecordID tells a record from another that a restored or recovered log has at the same offset.
type RecordID struct {
	Offset record.Offset `json:"offset"`
	Epoch  int32         `json:"epoch"`
	// Digest covers the timestamp, the key and the value. For a batch that cannot be read, it is the batch's CRC.
	Digest uint32 `json:"digest"`
}

// Request asks one broker to convert the partitions that it leads. Its JSON travels between brokers.
type Request struct {
	// Topic is the stored name.
	Topic   string        `json:"topic"`
	TopicID [16]byte      `json:"topic_id"`
	Mode    settings.Mode `json:"mode"`
	Subject string        `json:"subject,omitempty"`
	// Debezium is that of settings.Table, and Columns is set from feature.TableColumns on.
	Debezium bool `json:"debezium,omitempty"`
	Columns  bool `json:"columns,omitempty"`

	Location string                `json:"location"`
	Schema   *iceberg.Schema       `json:"schema"`
	Spec     iceberg.PartitionSpec `json:"spec"`

	// TableUUID gives the files their format.FileTag.
	TableUUID string `json:"table_uuid"`
	// Upsert is set if the table holds one row per key, whatever the topic's setting is now.
	Upsert bool `json:"upsert,omitempty"`

	// Refused lists types for which the table cannot evolve. Their records become error rows.
	Refused []Refusal `json:"refused,omitempty"`

	// SpreadMs is the time over which the broker may spread the work, of which this call may do only a part.
	SpreadMs int64 `json:"spread_ms,omitempty"`

	From []From `json:"from"`
	// Strict is set if the positions come from another cluster. The ranges then have the epochs of this cluster's logs,
	// and CheckOnly moves no position.
	Strict bool `json:"strict,omitempty"`
	// CheckOnly compares the positions with the logs, and converts nothing. A position without a record moves to the
	// start of the log, or with AtEnd to its last stable offset.
	CheckOnly bool `json:"check_only,omitempty"`
	AtEnd     bool `json:"at_end,omitempty"`
}

// Refusal is a need that the committer has found incompatible with the table.
type Refusal struct {
	// Type is the result of Fingerprint.
	Type   string `json:"type"`
	Reason string `json:"reason"`
}

// From is where the conversion of a partition begins.
type From struct {
	Partition int32    `json:"partition"`
	Position  Position `json:"position"`
}

// Result has the files of a conversion. They hold exactly the rows of all Ranges, so they are committed together.
type Result struct {
	// Ranges has one entry for each entry of Request.From.
	Ranges []Range           `json:"ranges"`
	Files  []format.DataFile `json:"files,omitempty"`
	// Needs are types for which the table must evolve. Their records follow the ranges.
	Needs []*typed.Type `json:"needs,omitempty"`

	// Upsert confirms Request.Upsert, which an older broker would ignore.
	Upsert bool `json:"upsert,omitempty"`
	// Removals have the records that delete their keys. See datafile.Config.ForRemovals.
	Removals   []format.DataFile `json:"removals,omitempty"`
	KeySchemas []KeySchema       `json:"key_schemas,omitempty"`
	// UnknownKeyIDs has the first bytes of keys that begin like a schema ID, and were not decoded or have a foreign
	// schema. See AddUnknownKeyID.
	UnknownKeyIDs [][]byte `json:"unknown_key_ids,omitempty"`
	// Keys is valid if KeysCounted is set, and KeyIDs says that the files have flotilla.key_id. An older broker sets
	// neither.
	Keys        keyid.Census `json:"keys,omitzero"`
	KeysCounted bool         `json:"keys_counted,omitempty"`
	KeyIDs      bool         `json:"key_ids,omitempty"`
}

// Range is the part of one partition that a Result covers.
type Range struct {
	Partition int32         `json:"partition"`
	First     record.Offset `json:"first"`
	To        Position      `json:"to"`
	// More is set if the partition had further stable records, or if the call ended before its turn.
	More bool `json:"more,omitempty"`

	Rows      int64 `json:"rows,omitempty"`
	ErrorRows int64 `json:"error_rows,omitempty"`
	// LastError is that of the newest error row.
	LastError string `json:"last_error,omitempty"`
	// Missed counts the offsets that the log had deleted before they were converted.
	Missed int64 `json:"missed,omitempty"`
	// MissedTo is the offset after them. They begin at First.
	MissedTo record.Offset `json:"missed_to,omitempty"`

	// Removals counts the range's records in Result.Removals.
	Removals int64 `json:"removals,omitempty"`
	// TruncatedTo is the offset below which an upsert table loses all rows of this partition.
	TruncatedTo record.Offset `json:"truncated_to,omitempty"`
	// Unreadable is set if the range has a batch whose keys are unknown.
	Unreadable bool `json:"unreadable,omitempty"`
	// Sparse is set if the log has no record at some offsets of the range, other than the missed ones.
	Sparse bool `json:"sparse,omitempty"`

	// Problem says why the conversion ended early. It will be retried.
	Problem string `json:"problem,omitempty"`
	// Mismatch says why the log is not the one that the position refers to. The table must stop.
	Mismatch string `json:"mismatch,omitempty"`
}

// Log is a partition that this broker leads. Its errors are temporary.
type Log interface {
	// Offsets are confirmed by a quorum, so that no other leader has a later high watermark.
	Offsets(context.Context) (record.Offsets, error)
	// Read returns batches below the last stable offset, also tiered ones, and their aborted transactions. It does not
	// wait for records.
	Read(ctx context.Context, from record.Offset, maxBytes int) (record.Read, error)
}

// ErrUndecodable means that a record will never have a schema, so that it becomes an error row. Any other error of
// Schemas is temporary.
var ErrUndecodable = errors.New("the record cannot be decoded")

// Schemas finds the schemas of one request's records. It is used by one goroutine, and bounds its cache.
type Schemas interface {
	// Decoder returns the decoder for a record with a value, and the value without its schema prefix. batch is the
	// header of the record's batch.
	Decoder(ctx context.Context, batch *record.Header, r *record.Record) (_ typed.Decoder, payload []byte, _ error)
}

// Package debezium finds the row of a database's table in a change event of Debezium.
//
// It reads decoded values, so it serves every format. An envelope is recognised by its fields, because the converters
// of Kafka Connect do not all keep the name of its schema.
package debezium

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Op is the field op of an event.
type Op byte

// The operations. A changed primary key is a Delete of the old key and a Create of the new one.
const (
	Create   Op = 'c'
	Read     Op = 'r' // a row of a snapshot
	Update   Op = 'u'
	Delete   Op = 'd'
	Truncate Op = 't'
	message  Op = 'm'
)

var (
	errNoEnvelope = errors.New("the value is not a change event of Debezium, which has the fields op and after: " +
		"if the connector unwraps its events, set iceberg.envelope=none")
	errMessage = errors.New("the event is a logical decoding message, which belongs to no table")
)

// Event is a change. It shares memory with the value from which it was read.
type Event struct {
	Op Op
	// Row is the row after the change, or before a Delete. Type is its type, and is nil if the event has no row.
	Type *typed.Type
	Row  typed.Value
	// Time is a TimestampTZ that says when the database made the change, or null.
	Time typed.Value

	// lacksOldRow is set for an update in a PostgreSQL table without REPLICA IDENTITY FULL.
	lacksOldRow bool
}

// Unwrap reads a value of the type t. The value must not be null.
func Unwrap(t *typed.Type, v typed.Value) (Event, error) {
	opType, op := field(t, v, "op")
	afterType, after := field(t, v, "after")
	switch {
	case op.Null || opType.Kind != typed.String:
		return Event{}, errNoEnvelope
	case string(op.Bytes) == string(message):
		return Event{}, errMessage
	case afterType == nil:
		return Event{}, errNoEnvelope
	}
	e := Event{Time: timeOf(t, v)}
	if len(op.Bytes) == 1 {
		e.Op = Op(op.Bytes[0])
	}
	switch e.Op {
	case Create, Read, Update:
		if after.Null {
			return Event{}, fmt.Errorf("the change event has the operation %q, but no row in the field after", op.Bytes)
		}
		e.Type, e.Row = afterType, after
		e.lacksOldRow = e.Op == Update && lacksOldRow(t, v)
	case Delete:
		if beforeType, before := field(t, v, "before"); !before.Null {
			e.Type, e.Row = beforeType, before
		}
	case Truncate:
	default:
		return Event{}, fmt.Errorf("the change event has the unknown operation %.20q", op.Bytes)
	}
	return e, nil
}

// lacksOldRow takes an event that names no connector for one of PostgreSQL.
func lacksOldRow(t *typed.Type, v typed.Value) bool {
	_, before := field(t, v, "before")
	t, v = field(t, v, "source")
	_, connector := field(t, v, "connector")
	return before.Null && (connector.Null || string(connector.Bytes) == "postgresql")
}

// field returns nil and null unless v is a struct with that field.
func field(t *typed.Type, v typed.Value, name string) (*typed.Type, typed.Value) {
	if !v.Null {
		if i := slices.IndexFunc(t.Fields, func(f typed.Field) bool { return f.Name == name }); i >= 0 {
			return t.Fields[i].Type, v.Items[i]
		}
	}
	return nil, typed.Value{Null: true}
}

// lastMs is the end of the year 9999.
const lastMs = 253_402_300_799_999

// timeOf reads source.ts_ms. The envelope's own ts_ms says only when the connector saw the change.
func timeOf(t *typed.Type, v typed.Value) typed.Value {
	t, v = field(t, v, "source")
	t, v = field(t, v, "ts_ms")
	if v.Null || t.Kind != typed.Long || v.Int <= 0 || v.Int > lastMs {
		return typed.Value{Null: true}
	}
	return typed.Value{Int: v.Int * 1000}
}

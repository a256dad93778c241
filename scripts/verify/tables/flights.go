package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/avro"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

type flight struct {
	Date, Origin, Destination string
	Delay, Distance           int

	departure time.Time
}

// readFlights reads the events in order of time.
func readFlights(file string) ([]flight, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	var flights []flight
	for lines := json.NewDecoder(unzipped); lines.More(); {
		var next flight
		if err := lines.Decode(&next); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		next.departure, err = time.Parse("2006/01/02 15:04", next.Date)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		flights = append(flights, next)
	}
	if len(flights) < batches {
		return nil, fmt.Errorf("%s has fewer than %d flights", file, batches)
	}
	return flights, nil
}

// The second version of the schema widens delay, and adds three fields.
var schemaTexts = []string{`{"type": "record", "name": "Flight", "fields": [
	{"name": "departure", "type": {"type": "long", "logicalType": "timestamp-millis"}},
	{"name": "origin", "type": "string"},
	{"name": "destination", "type": "string"},
	{"name": "delay", "type": "int"},
	{"name": "distance", "type": "int"}]}`, `{"type": "record", "name": "Flight", "fields": [
	{"name": "departure", "type": {"type": "long", "logicalType": "timestamp-millis"}},
	{"name": "status", "type": {"type": "enum", "name": "Status", "symbols": ["ON_TIME", "LATE"]}, "default": "ON_TIME"},
	{"name": "origin", "type": "string"},
	{"name": "destination", "type": "string"},
	{"name": "delay", "type": "long"},
	{"name": "distance", "type": "int"},
	{"name": "route", "type": {"type": "array", "items": "string"}, "default": []},
	{"name": "remark", "type": ["null", "string"], "default": null}]}`}

// registered is a version of the schema. Its codec is not the broker's.
type registered struct {
	id    int32
	codec *avro.Schema
}

func (t *trial) registerNextSchema(ctx context.Context) error {
	text := schemaTexts[len(t.schemas)]
	codec, err := avro.Parse(text)
	if err != nil {
		return err
	}
	var version client.SchemaVersion
	err = eventually(ctx, func() (err error) {
		version, err = t.client.Admin().RegisterSchema(ctx,
			client.SchemaSpec{Subject: topic + "-value", Schema: client.Schema{Text: text}})
		return err
	})
	if err != nil {
		return fmt.Errorf("registering a schema: %w", err)
	}
	t.schemas = append(t.schemas, registered{version.ID, codec})
	t.tell("The producer uses version %d of the schema.", len(t.schemas))
	return nil
}

// encode writes a flight as Confluent's serializers do. version is an index of t.schemas.
func (t *trial) encode(f flight, version int) ([]byte, error) {
	fields := map[string]any{"departure": f.departure, "origin": f.Origin, "destination": f.Destination,
		"delay": f.Delay, "distance": f.Distance}
	if version > 0 {
		fields["status"], fields["route"], fields["remark"] = "ON_TIME", []string{f.Origin, f.Destination}, nil
	}
	if version > 0 && f.Delay >= 15 {
		fields["status"] = "LATE"
		fields["remark"] = fmt.Sprintf("%s → %s is %d minutes late", f.Origin, f.Destination, f.Delay)
	}
	s := t.schemas[version]
	return s.codec.AppendEncode(schemaid.Append(nil, schemaid.ID{Number: s.id}, nil), fields)
}

// decode returns the fields of a value, or false if no schema of the topic reads it.
func (t *trial) decode(value []byte) (map[string]any, bool) {
	frame, err := schemaid.Parse(value, nil)
	if err != nil {
		return nil, false
	}
	payload, _, err := frame.Payload(false)
	for _, s := range t.schemas {
		if err == nil && s.id == frame.ID.Number {
			var fields map[string]any
			rest, err := s.codec.Decode(payload, &fields)
			return fields, err == nil && len(rest) == 0
		}
	}
	return nil, false
}

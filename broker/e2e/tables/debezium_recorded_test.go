package tables

import (
	"compress/gzip"
	"encoding/json"
	"os"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
)

// recording has what Debezium 3.7.1 has sent for a table of PostgreSQL 15 with the default replica identity.
type recording struct {
	// Schemas are in the order of their IDs, which begin at 1.
	Schemas []struct{ Subject, Text string }
	Records []struct{ Key, Value []byte }
}

// recordings returns the same changes for each converter.
func recordings(t *testing.T) (byConverter map[string]recording) {
	file, err := os.Open("testdata/debezium-postgresql.json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	text, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(text).Decode(&byConverter)
	}
	if err != nil {
		t.Fatal(err)
	}
	return byConverter
}

func TestRecordedEventsOfDebezium(t *testing.T) {
	t.Parallel()
	for name, r := range recordings(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r.replay(startConnector(t, converter{}, settings.Schema, true).site)
		})
	}
}

// With schemas.enable=false, JsonConverter writes only the payloads. The subjects have the Avro converter's schemas.
func TestRecordedEventsAsPlainJSON(t *testing.T) {
	t.Parallel()
	s := startConnector(t, converter{}, settings.Latest, true).site
	all := recordings(t)
	plain := all["JsonConverter"]
	for _, r := range all {
		plain.Schemas = append(plain.Schemas, r.Schemas...)
	}
	payload := func(message []byte) []byte {
		var m struct{ Payload json.RawMessage }
		if message != nil {
			s.must(json.Unmarshal(message, &m))
		}
		return m.Payload
	}
	for i, r := range plain.Records {
		plain.Records[i].Key, plain.Records[i].Value = payload(r.Key), payload(r.Value)
	}
	plain.replay(s)
}

func (r recording) replay(s *site) {
	for _, schema := range r.Schemas {
		s.register(schema.Subject, client.Schema{Text: schema.Text})
	}
	var records []*client.Record
	for _, event := range r.Records {
		records = append(records, &client.Record{Topic: "t", Key: event.Key, Value: event.Value})
	}
	s.send(records[0]) // the snapshot
	s.awaitColumns("t", "price ratio paid weight due slot placed shipped ms",
		"-1234 1.5 true 0.1 -165 45296789012 1767323045678901 1767315845678901 1767323045678000")
	s.awaitColumns("t", "note label state tags doc small", "é\"x \x00\xff new [a <nil>] {\"a\": 1} 3")
	schema := s.mustMetadata("t").Schema()
	for column, want := range map[string]string{"price": "decimal(12, 2)", "ratio": "string", "due": "date",
		"placed": "timestamp", "ms": "timestamp", "shipped": "timestamptz", "flotilla_key.id": "long"} {
		if got, ok := schema.FindTypeByName(column); !ok || got.String() != want {
			s.Errorf("the column %s has the type %v, want %s", column, got, want)
		}
	}

	s.send(records[1:6]...) // an insert, an update, and a change of the primary key from 1 to 4
	s.awaitColumns("t", "flotilla_key.id id price", "2 2 -", "4 4 500")

	s.send(records[6:11]...) // a delete, a large note, an added column that leaves the note unchanged, and infinities
	s.awaitColumns("t", "id note discount weight due placed shipped",
		"2 - 150 - - - - !", "3 - - NaN 2932896 253402300799999999 -62135596800000000")
	s.awaitLastError("t", "the unchanged value of note")

	s.send(records[11]) // a truncation
	s.awaitColumns("t", "id")
}

package evolution

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/apache/iceberg-go"
	"github.com/parquet-go/parquet-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// table has a schema and files in memory. It takes the steps of a leader and a committer.
type table struct {
	format.Files
	t       testing.TB
	schema  *iceberg.Schema
	data    map[string][]byte
	written []format.DataFile
	// plainJSON makes the values those of JsonConverter in the mode latest.
	plainJSON bool
	// versions are those of the subject.
	versions []*schema.Schema
}

func newTable(t testing.TB) *table {
	return &table{t: t, schema: columns.Base(), data: map[string][]byte{}}
}

func (tb *table) Location() string { return "file:///table" }

func (tb *table) Create(_ context.Context, uri string, data []byte) error {
	tb.data[uri] = data
	return nil
}

func (tb *table) Open(_ context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(tb.data[uri]), offset, length)), nil
}

func (tb *table) config() datafile.Config { return datafile.Config{Files: tb, Schema: tb.schema} }

// sent returns what another broker receives.
func sent[T any](t testing.TB, v *T) *T {
	text, err := json.Marshal(v)
	check(t, err)
	received := new(T)
	check(t, json.Unmarshal(text, received))
	return received
}

// bind fails the test unless one change of the table is enough.
func (tb *table) bind(t *typed.Type) (*datafile.Writer, *datafile.Binding, error) {
	w, err := datafile.NewWriter(tb.config())
	check(tb.t, err)
	b, err := w.Bind(t)
	evolve, ok := errors.AsType[*datafile.EvolveError](err)
	if !ok {
		return w, b, err
	}
	next, _, err := columns.Evolve(tb.schema, 0, sent(tb.t, evolve.Need))
	check(tb.t, err)
	tb.schema = sent(tb.t, next)
	w, err = datafile.NewWriter(tb.config())
	check(tb.t, err)
	b, err = w.Bind(t)
	check(tb.t, err)
	return w, b, nil
}

// write makes a file of values in the JSON encoding of their schema, and reads it. Unless annotated is set, it writes
// as brokers do before feature.TableColumns.
func (tb *table) write(s *schema.Schema, annotated bool, values ...string) []row {
	build := s.Decoder
	if annotated {
		build = s.AnnotatedDecoder
	}
	if tb.plainJSON {
		build = s.ConnectJSONDecoder
	}
	d, err := build(nil)
	check(tb.t, err)
	if annotated {
		d.Type().Source.Reused = tb.reusedNumbers(s)
	}
	w, binding, refusal := tb.bind(d.Type())
	for _, text := range values {
		payload := []byte(text)
		if s.Type() != schema.JSON && !tb.plainJSON {
			payload, err = s.FromJSON(payload, nil)
			check(tb.t, err)
		}
		r := datafile.Row{Record: &record.Record{Value: payload}, Binding: binding}
		r.Value, err = d.Decode(payload)
		if err := errors.Join(err, refusal); err != nil {
			r.Error = err.Error()
		}
		check(tb.t, w.Write(tb.t.Context(), r))
	}
	files, err := w.Close(tb.t.Context())
	check(tb.t, err)
	tb.written = append(tb.written, files...)
	return tb.read(files)
}

func (tb *table) reusedNumbers(s *schema.Schema) func(typed.FieldNumber, string, string) (bool, error) {
	history := columns.NewNumberHistory(s.FieldNames())
	for _, version := range tb.versions {
		history.Add(version.FieldNames())
	}
	return func(field typed.FieldNumber, a, b string) (bool, error) { return history.Reused(field, a, b), nil }
}

// row is what a file has for one record.
type row struct {
	values map[string]any
	// names has the names of the columns in the file, by field ID.
	names map[int]string
	err   string
}

// read fails the test for an error row whose reason the manual does not list.
func (tb *table) read(files []format.DataFile) (rows []row) {
	for _, f := range files {
		file, err := parquet.OpenFile(bytes.NewReader(tb.data[f.URI]), f.Bytes)
		check(tb.t, err)
		names := map[int]string{}
		for _, e := range file.Metadata().Schema {
			names[int(e.FieldID)] = e.Name
		}
		all, err := tablestest.ReadRows(tb.data[f.URI])
		check(tb.t, err)
		listed, err := listedReasons()
		check(tb.t, err)
		for _, values := range all {
			reason, _ := values[columns.RecordColumn].(map[string]any)["error"].(string)
			if reason != "" && !listed.MatchString(reason) {
				tb.t.Fatalf("the manual does not list the reason %q", reason)
			}
			delete(values, columns.RecordColumn)
			rows = append(rows, row{values, names, reason})
		}
	}
	return rows
}

// listedReasons matches the texts in the first column of the manual's tables, where "..." stands for any text.
var listedReasons = sync.OnceValues(func() (*regexp.Regexp, error) {
	page, err := os.ReadFile("../../../../docs/reference/iceberg.md")
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(page), "\n## Reasons for error rows\n")
	section, _, _ = strings.Cut(section, "\n## ")
	patterns := []string{"^$"}
	for _, cell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(section, -1) {
		for _, text := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(cell, -1) {
			patterns = append(patterns, strings.ReplaceAll(regexp.QuoteMeta(text[1]), `\.\.\.`, ".*"))
		}
	}
	return regexp.Compile(strings.Join(patterns, "|"))
})

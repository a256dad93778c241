package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

const completeHead = 9007199254740993 // a float64 cannot hold it

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func completeFile() []byte { return must(os.ReadFile("testdata/complete.json")) }

// edited returns the complete file with some fields replaced. An empty value removes the field.
func edited(changes map[string]string) []byte {
	var fields map[string]json.RawMessage
	must(0, json.Unmarshal(completeFile(), &fields))
	for name, value := range changes {
		fields[name] = json.RawMessage(value)
	}
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool { return len(value) == 0 })
	return must(json.Marshal(fields))
}

func sameJSON(t *testing.T, got, want []byte) {
	t.Helper()
	var values [2]any
	for i, data := range [][]byte{got, want} {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		must(0, decoder.Decode(&values[i]))
	}
	if !reflect.DeepEqual(values[0], values[1]) {
		t.Fatalf("got %s\nwant %s", got, want)
	}
}

func TestMetadataKeepsEveryField(t *testing.T) {
	m := must(ParseMetadata(completeFile()))
	if m.Current().ID != completeHead || m.Schema().NumFields() != 3 || m.Spec().IsUnpartitioned() {
		t.Fatalf("got %+v", m)
	}
	sameJSON(t, must(m.Encode()), completeFile())
}

func TestEmptyTablesOfOtherWriters(t *testing.T) {
	for _, current := range []string{"", "-1", "null"} {
		m := must(ParseMetadata(edited(map[string]string{"current-snapshot-id": current, "refs": "",
			"snapshots": "null", "properties": "", "sort-orders": "", "last-partition-id": "", "snapshot-log": "",
			"metadata-log": "", "statistics": "", "partition-statistics": "", "next-row-id": "null"})))
		data := must(m.Encode())
		if m.Current() != nil || m.LastPartitionID != 1000 || bytes.Contains(data, []byte("null")) {
			t.Errorf("current-snapshot-id %q gives %s", current, data)
		}
	}
}

func TestCurrentSnapshotWithoutRefs(t *testing.T) {
	if m := must(ParseMetadata(edited(map[string]string{"refs": ""}))); m.Current().ID != completeHead {
		t.Fatalf("got %+v", m.Current())
	}
}

func TestInvalidMetadata(t *testing.T) {
	const variant = `[{"type":"struct","fields":[{"id":1,"name":"v","required":false,"type":"variant"}]}]`
	for _, c := range []struct {
		field, value, want string
		unsupported        bool
	}{
		{"format-version", "1", "its version is 1", true},
		{"format-version", "3", "its version is 3", true},
		{"schemas", variant, "of version 3", true},
		{"format-version", "", "version is missing", false},
		{"table-uuid", "", "UUID or location", false},
		{"schemas", "[null]", "schema is null", false},
		{"current-schema-id", "5", "schema 5 does not exist", false},
		{"last-column-id", "3", "field ID 4", false},
		{"default-spec-id", "5", "spec 5 does not exist", false},
		{"current-snapshot-id", "7", "the head of main", false},
		{"snapshots", "[]", "which does not exist", false},
		{"snapshots", `[{"snapshot-id":7},{"snapshot-id":7}]`, "two snapshots", false},
		{"deep", strings.Repeat("[", nestingMax) + strings.Repeat("]", nestingMax), "nested", false},
	} {
		_, err := ParseMetadata(edited(map[string]string{c.field: c.value}))
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, ErrUnsupported) != c.unsupported {
			t.Errorf("%s = %.40s: got %v, want %q", c.field, c.value, err, c.want)
		}
	}
	if _, err := ParseMetadata(make([]byte, MetadataBytesMax+1)); !strings.Contains(err.Error(), "32 MiB") {
		t.Errorf("a large file gives %v", err)
	}
	long := `{"format-version":2,"snapshots":[` + strings.Repeat("{},", elementsMax) + "{}]}"
	if _, err := ParseMetadata([]byte(long)); err == nil || !strings.Contains(err.Error(), "elements") {
		t.Errorf("a long list gives %v", err)
	}
}

// checkRoundTrip requires that what Flotilla accepts can be written, and reads back the same.
func checkRoundTrip(t *testing.T, m *Metadata) {
	if m.Schema() == nil {
		t.Fatal("there is no current schema")
	}
	data := must(m.MarshalJSON())
	if checkLimits(data) == nil {
		sameJSON(t, must(must(ParseMetadata(data)).Encode()), data)
	}
}

func FuzzParseMetadata(f *testing.F) {
	f.Add(completeFile())
	f.Add(must(newTable().Metadata.Encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		identity, identityErr := ParseIdentity(data)
		if m, err := ParseMetadata(data); err == nil {
			checkRoundTrip(t, m)
			if identityErr != nil || identity.UUID != m.UUID || identity.Location != m.Location {
				t.Errorf("the identity is %+v, %v", identity, identityErr)
			}
		}
	})
}

func FuzzApply(f *testing.F) {
	base := &Table{MetadataLocation: "s3://lake/v2", Metadata: must(ParseMetadata(completeFile()))}
	before := must(base.Metadata.Encode())
	f.Add([]byte(everyUpdate))
	f.Add(must(json.Marshal(Commit{Unchanged(base.Metadata), AddSnapshot(snapshot(8, 3, 3000))})))
	f.Add([]byte(`{"updates":[{"action":"remove-snapshot-ref","ref-name":"audit"},
		{"action":"remove-snapshots","snapshot-ids":[7]},{"action":"add-spec","spec":{"fields":[]}}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var c Commit
		if json.Unmarshal(data, &c) != nil {
			return
		}
		if m, err := Apply(base, KeepRetention(base.Metadata, c), time.UnixMilli(0)); err == nil {
			checkRoundTrip(t, m)
		}
		if !bytes.Equal(must(base.Metadata.Encode()), before) {
			t.Fatal("Apply has changed its base")
		}
	})
}

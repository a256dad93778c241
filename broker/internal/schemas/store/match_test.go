package store

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func withField(field string) schemas.Schema {
	return schemas.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"a",` + field + `}]}`}
}

func (f *fixture) setMode(mode schemas.Mode) {
	f.want(alter{Subject: "s", Set: schemas.Config{Mode: mode}, Force: true}, nil)
}

func TestLookupFindsOtherSpellings(t *testing.T) {
	f := newFixture(t)
	f.want(reg{Subject: "s", Schema: withField(`"type":"int","x":1,"y":2,"order":"ascending"`)}, "v1 id1")
	other := withField(`"y":2,"x":1,"type":{"type":"int"}`)
	f.want(schemas.LookupRequest{Subject: "s", Schema: other}, "v1 id1")
	f.want(reg{Subject: "s", Schema: other}, "v1 id1")
	f.want(schemas.LookupRequest{Subject: "s", Schema: withField(`"type":"int","x":1,"y":3`)}, schemas.SchemaNotFound)

	f.want(referrer, "v1 id2")
	inlined := schemas.Schema{Text: `{"type":"array","items":` + other.Text + `}`}
	f.want(schemas.LookupRequest{Subject: "list", Schema: inlined}, "v1 id2")
	f.want(reg{Subject: "list", Schema: inlined}, "v1 id2")
}

func TestOnlyAnImportAddsInvalidSchemas(t *testing.T) {
	flat := withField(`"type":"array","items":"int"`)
	for _, s := range []schemas.Schema{
		flat,
		{Type: schemas.JSON, Text: `{"$ref": "elsewhere.json"}`},
		{Type: schemas.Protobuf, Text: `message M { optional Missing m = 1; }`},
	} {
		f := newFixture(t)
		f.want(reg{Subject: "s", Schema: s}, schemas.InvalidSchema)
		f.want(schemas.CheckRequest{Subject: "s", Schema: s}, schemas.InvalidSchema)
		f.setMode(schemas.Import)
		for _, kind := range []schemas.Type{schemas.Avro, schemas.JSON} {
			f.want(reg{Subject: "s", Schema: schemas.Schema{Type: kind, Text: "{"}, ID: 7}, schemas.InvalidSchema)
		}
		f.want(reg{Subject: "s", Schema: s, ID: 7}, "v1 id7")
		if warned := strings.Contains(f.log.String(), "does not compile"); warned != (s.Text != flat.Text) {
			t.Errorf("the import of %s has logged %q", s.Text, f.log.String())
		}
		f.setMode(schemas.ReadWrite)
		f.want(schemas.LookupRequest{Subject: "s", Schema: s}, "v1 id7")
		f.want(reg{Subject: "s", Schema: s}, "v1 id7")
		f.want(reg{Subject: "t", Schema: s}, schemas.InvalidSchema)
		if s.Text == flat.Text {
			f.want(reg{Subject: "s", Schema: withField(`"type":{"type":"array","items":"int"}`)}, "v2 id8")
		}
	}
}

func TestImportKeepsTheText(t *testing.T) {
	f := newFixture(t)
	f.setMode(schemas.Import)
	unsorted := withField(`"type":"int","y":2,"x":1`)
	f.want(reg{Subject: "s", Schema: unsorted, ID: 7, Normalize: true}, "v1 id7")
	f.want(reg{Subject: "s", Schema: withField(`"type":"int","x":1,"y":2`), ID: 7, Version: 2}, "v2 id7")
	f.want(reg{Subject: "s", Schema: withField(`"type":"long"`), ID: 7, Version: 3}, schemas.NotPermitted)
	if got := stateOf(f.leader.machine).space("").slot(schemaKey{id: 7}).def.Text; got != unsorted.Text {
		t.Errorf("stored %s", got)
	}
}

func TestVersionProperty(t *testing.T) {
	f := newFixture(t)
	owned := func(fields, more string) schemas.Schema {
		s := record(fields)
		s.Metadata = `{"properties":{"owner":"x"` + more + `}}`
		return s
	}
	f.want(reg{Subject: "s", Schema: owned("ab", `,"confluent:version":"0"`)}, "v1 id1")
	f.want(schemas.LookupRequest{Subject: "s", Schema: owned("ab", `,"confluent:version":"1"`)}, "v1 id1")
	f.want(reg{Subject: "s", Schema: owned("ab", "")}, "v1 id1")
	f.want(reg{Subject: "s", Schema: owned("a", "")}, "v2 id2")
	f.want(schemas.LookupRequest{Subject: "s", Schema: owned("a", `,"confluent:version":"2"`)}, "v2 id2")
	f.want(schemas.LookupRequest{Subject: "s", Schema: owned("a", `,"confluent:version":"1"`)}, schemas.SchemaNotFound)
}

func TestLaxSchemasNeedTheFeatureLevel(t *testing.T) {
	for _, s := range []schemas.Schema{
		{Text: `{"type":"fixed","name":"a-b.F","size":1}`},
		{Type: schemas.JSON, Text: `{"required":["a","a"]}`},
		{Type: schemas.JSON, Text: `{"type":1}`},
		{Type: schemas.Protobuf, Text: `message M { optional int32 a = 1 [(x) = 1]; }`},
	} {
		f := newFixture(t)
		f.cluster.Level = feature.LaxSchemas - 1
		f.want(reg{Subject: "strict", Schema: record("a")}, "v1 id1")
		f.setMode(schemas.Import)
		f.want(reg{Subject: "s", Schema: s, ID: 7}, schemas.NotPermitted)
		f.cluster.Level = feature.LaxSchemas
		f.want(reg{Subject: "s", Schema: s, ID: 7}, "v1 id7")
	}
}

func TestSearchForSpellingsIsBounded(t *testing.T) {
	for size, want := range map[int]int{1: maxEquivalenceChecks, maxEquivalenceBytes / 4: 4, maxEquivalenceBytes + 1: 1} {
		d := &definition{Schema: schemas.Schema{Text: strings.Repeat(" ", size)}}
		var versions []*version
		for i := range int32(300) {
			versions = append(versions, &version{number: i + 1, def: d})
		}
		if got := searchable(versions); len(got) != want || got[want-1].number != 300 {
			t.Errorf("%d versions of %d bytes are searched, want the latest %d", len(got), size, want)
		}
	}
}

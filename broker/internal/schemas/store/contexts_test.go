package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

const eu = ":.eu:"

// listOf registers an array of the record in version 1 of another subject.
func listOf(subject, element string) reg {
	return reg{Subject: subject, IDContext: subjectname.Context(subject), Schema: schemas.Schema{Text: referrer.Text,
		References: []schemas.Reference{{Name: "R", Subject: element, Version: 1}}}}
}

// means checks which schema an ID has in a scope. The description is that of describeSchema, or an error code.
func (f *fixture) means(id int32, scope string, want any) {
	f.Helper()
	found, err := stateOf(f.leader.machine).space("").getSchema(schemas.IDRequest{ID: id, Scope: scope})
	got := any(describeSchema(&definition{Schema: found.Schema}))
	if err != nil {
		got = schemas.CodeOf(err)
	}
	if got != want {
		f.Fatalf("ID %d in scope %q is %v, want %v", id, scope, got, want)
	}
}

// storeAsLevel9 adds a first version as earlier releases did, with the next ID of the default context.
func (f *fixture) storeAsLevel9(subject, fields string) {
	f.Helper()
	s, c := stateOf(f.leader.machine).space(""), &change{}
	d := &definition{id: s.sequenceOf("").lastID + 1, Schema: record(fields)}
	d.Type, d.Text = schemas.Avro, strings.ReplaceAll(d.Text, " ", "")
	d.identify()
	d.guid = schemas.GUID(d.fingerprint[:])
	c.putIssuer("", "a", 0)
	c.putSchema(d)
	c.putVersion(subject, version{number: 1, def: d})
	if err := f.leader.submit(f.Context(), command{base: s.revision, change: c}); err != nil {
		f.Fatal(err)
	}
}

func useContexts(f *fixture) {
	f.want(add("base", "x"), nil)
	f.want(add(eu+"base", "y"), "v1 id1")
	f.want(listOf(eu+"near", "base"), "v1 id2")
	f.want(listOf(eu+"far", ":.:base"), "v1 id3")
	f.want(listOf("abroad", eu+"base"), nil)
	f.want(alter{Subject: "old", Set: schemas.Config{Alias: eu + "base", ValidateFields: new(true),
		Policy: schemas.Lenient}}, nil)
}

func TestReferencesAcrossContexts(t *testing.T) {
	f := newFixture(t)
	useContexts(f)
	s := stateOf(f.leader.machine).space("")
	for key, want := range map[schemaKey]string{{eu, 2}: "y", {eu, 3}: "x", {"", 2}: "y"} {
		if got := describeSchema(s.slot(key).def.imports[0]); got != want {
			t.Errorf("%v imports %s, want %s", key, got, want)
		}
	}
	f.want(del{Subject: "base"}, schemas.ReferenceExists)
	f.want(del{Subject: eu + "far"}, nil)
	f.want(del{Subject: "base"}, nil)
	f.want(del{Subject: eu + "near"}, nil)
	f.want(del{Subject: eu + "base"}, schemas.ReferenceExists)

	// The ACLs of this request would have been checked on the subject base of the default context.
	unchecked := listOf(eu+"other", "base")
	unchecked.IDContext = ""
	f.want(unchecked, schemas.InvalidSchema)
}

func TestScopeSelectsTheContextOfAnID(t *testing.T) {
	f := newFixture(t)
	f.want(add("a", "a"), "v1 id1")
	f.want(add(eu+"a", "b"), "v1 id1")
	f.want(add(eu+"c", "c"), "v1 id2")
	f.want(add(":.us:d", "d"), "v1 id1")
	f.want(alter{Subject: "e", Set: schemas.Config{Alias: eu + "a"}}, nil)
	for scope, want := range map[string]any{"": "a", ":.:": "a", "a": "a", "unknown": "a", eu: "b", ":.eu": "b",
		eu + "unknown": "b", "d": "d", "e": "b", ":.none:": schemas.SchemaNotFound} {
		f.means(1, scope, want)
	}
	f.means(2, "", schemas.SchemaNotFound)
	f.means(2, "c", "c")
}

func TestConfigurationOfContexts(t *testing.T) {
	f := newFixture(t)
	mode := func(scope string, m schemas.Mode) alter { return alter{Subject: scope, Set: schemas.Config{Mode: m}} }
	f.want(add("s", "a"), nil)
	f.want(mode(eu, schemas.Import), nil)
	f.want(reg{Subject: eu + "s", Schema: record("b"), ID: 1}, "v1 id1")
	f.want(mode(eu, schemas.ReadWrite), nil)
	f.want(mode(eu, schemas.Import), schemas.NotPermitted)

	f.want(alter{Set: schemas.Config{Level: schemas.None}}, nil)
	f.want(add(eu+"s", "c"), schemas.Incompatible)
	f.want(alter{Subject: subjectname.Global, Set: schemas.Config{Level: schemas.None}}, nil)
	f.want(add(eu+"s", "c"), "v2 id2")

	f.want(mode("", schemas.ReadOnly), nil)
	f.want(add(eu+"s", "d"), "v3 id3")
	f.want(mode("", schemas.ReadOnlyOverride), nil)
	f.want(add(eu+"s", "e"), schemas.NotPermitted)
	f.want(mode("", schemas.ReadWrite), nil)
	for _, name := range []string{eu, ":.eu", subjectname.Global + "s", ":*:s", ":." + strings.Repeat("x", 300) + ":s"} {
		f.want(add(name, "a"), schemas.InvalidSubject)
	}
	f.want(mode(":.:", schemas.ReadOnly), schemas.InvalidSubject)
}

func TestSubjectsOfEarlierReleasesKeepTheirIDs(t *testing.T) {
	f := newFixture(t)
	f.cluster.Level = feature.SchemaContexts - 1
	f.want(add("s", "a"), "v1 id1")
	f.storeAsLevel9(":.:s", "bc")
	f.storeAsLevel9(eu+"s", "de")
	f.want(add(eu+"s", "d"), "v2 id4")
	f.want(add(":.us:s", "a"), schemas.NotPermitted)
	f.want(alter{Subject: "s", Set: schemas.Config{Alias: "t"}}, schemas.NotPermitted)

	f.cluster.Level = feature.SchemaContexts
	f.want(add(":.:s", "b"), "v2 id5")
	f.want(add(eu+"t", "f"), "v1 id6")
	shared := listOf(eu+"list", "s")
	shared.IDContext = ""
	f.want(shared, "v1 id7")
	f.want(del{Subject: "s"}, schemas.ReferenceExists)
	for _, scope := range []string{"", "s", ":.:s", eu, eu + "s"} {
		f.means(2, scope, "bc")
		f.means(3, scope, "de")
	}
	f.want(alter{Set: schemas.Config{Mode: schemas.ReadOnly}}, nil)
	f.want(add(eu+"s", ""), schemas.NotPermitted)

	for _, command := range f.commands {
		if command[0] != commandFormat {
			t.Fatalf("a command has the format %#x", command[0])
		}
	}
	if format := stateOf(f.leader.machine).encode()[0]; format != checkpointFormat {
		t.Fatalf("the checkpoint has the format %d", format)
	}
}

func TestSettingsWaitForTheFeatureLevel(t *testing.T) {
	f := newFixture(t)
	f.cluster.Level = feature.SchemaContexts - 1
	for _, req := range []alter{{Subject: eu, Set: schemas.Config{Mode: schemas.ReadOnly}},
		{Set: schemas.Config{ValidateFields: new(true)}}, {Set: schemas.Config{Policy: schemas.Lenient}}} {
		if err := f.leader.fitConfig(t.Context(), &req); schemas.CodeOf(err) != schemas.NotPermitted {
			t.Errorf("%+v: %v", req, err)
		}
	}
	defaults := alter{Set: schemas.Config{Level: schemas.Full, ValidateFields: new(false), Policy: schemas.Strict}}
	if err := f.leader.fitConfig(t.Context(), &defaults); err != nil || isExtended(defaults.Set) {
		t.Errorf("%+v: %v", defaults, err)
	}
}

func TestContextsAreBounded(t *testing.T) {
	s := newState()
	for n := 0; n <= maxContexts; n++ {
		c := &change{}
		c.putSchema(&definition{context: fmt.Sprintf(":.%0250d:", n), id: 1})
		if err := s.step(command{base: s.space("").revision, change: c}); (err == nil) != (n < maxContexts) {
			t.Fatalf("context %d: %v", n+1, err)
		}
	}
	if n := len(s.encode()); n > s.space("").bytes {
		t.Errorf("%d bytes count as %d", n, s.space("").bytes)
	}
}

func TestValidateFields(t *testing.T) {
	f := newFixture(t)
	reserving := func(fields, reserved string) reg {
		req := add("s", fields)
		req.Metadata = fmt.Sprintf(`{"properties":{"confluent:reserved":%q}}`, reserved)
		return req
	}
	f.want(alter{Set: schemas.Config{Level: schemas.None, ValidateFields: new(true)}}, nil)
	f.want(reserving("ab", "b"), schemas.Incompatible)
	f.want(reserving("a", "b, c"), "v1 id1")
	f.want(add("s", "ac"), schemas.Incompatible) // it inherits the metadata
	f.want(schemas.CheckRequest{Subject: "s", Schema: record("ac")}, false)
	f.want(schemas.CheckRequest{Subject: "s", Schema: record("ad")}, true)
	f.want(reserving("ad", "b"), schemas.Incompatible)
	f.want(reserving("ad", "c,b,e"), "v2 id2")
	f.want(alter{Unset: schemas.Settings{ValidateFields: true}}, nil)
	f.want(add("s", "ac"), "v3 id3")
}

func TestCopyKeepsTheIDsOfAContextInOneSequence(t *testing.T) {
	f := newFixture(t)
	f.want(add(eu+"ours", "a"), "v1 id1")
	shared := schemas.ExportedSubject{Name: eu + "theirs", Versions: []schemas.Version{{Version: 1, ID: 7}}}
	_, err := stateOf(f.leader.machine).space("").planCopy(copyRequest{Source: "b", Subject: shared},
		&metadata.State{}, 0, &change{})
	if schemas.CodeOf(err) != schemas.NotPermitted {
		t.Fatalf("got %v", err)
	}
}

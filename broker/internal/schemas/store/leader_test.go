package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog"
)

// fixture is a leader without Raft. After each command, it checks that a checkpoint reproduces the state.
type fixture struct {
	testing.TB
	leader   *leader
	cluster  *metadata.State
	time     time.Time
	nonce    string
	commands [][]byte
	log      strings.Builder
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t, cluster: &metadata.State{ClusterID: "a", Level: feature.Newest}, time: idEpoch.Add(time.Hour)}
	f.leader = &leader{machine: newMachine(), host: host{parser: newParser(), now: func() time.Time { return f.time },
		metadata: func() *metadata.State { return f.cluster },
		current:  func(context.Context) (*metadata.State, error) { return f.cluster, nil }}}
	f.leader.logger = hclog.New(&hclog.LoggerOptions{Output: &f.log})
	f.leader.propose = func(_ context.Context, cmd []byte) (any, error) {
		defer checkCheckpoint(t, f.leader.machine)
		f.commands = append(f.commands, cmd)
		return f.leader.machine.Apply(cmd, f.time, 0), nil
	}
	return f
}

// stateOf returns the state, which a test with one goroutine may use without the lock.
func stateOf(m *machine) (current *state) {
	m.Peek(func(s *state) { current = s })
	return current
}

func checkCheckpoint(t testing.TB, m *machine) {
	b := stateOf(m).encode()
	again, err := parseState(b)
	if err != nil || !bytes.Equal(again.encode(), b) {
		t.Fatalf("the checkpoint does not reproduce the state: %v", err)
	}
	for k, s := range stateOf(m).spaces {
		o := again.spaces[k]
		same := func(a, b *sequence) bool { return a.lastID == b.lastID && maps.Equal(a.byFingerprint, b.byFingerprint) }
		if s.bytes != o.bytes || s.idCount != o.idCount || !maps.Equal(s.uses, o.uses) ||
			!maps.EqualFunc(s.sequences, o.sequences, same) {
			t.Fatalf("derived state differs after a checkpoint: %+v and %+v", s, o)
		}
	}
}

type (
	reg   = schemas.RegisterRequest
	del   = schemas.DeleteRequest
	alter = schemas.AlterConfigRequest
)

// want runs a request, and compares its code or a summary of its reply. A nil want accepts any success.
func (f *fixture) want(req, want any) {
	f.Helper()
	got, err := serve(&request{f.leader, f.Context(), "", cmp.Or(f.nonce, rand.Text())}, req)
	switch v := got.(type) {
	case schemas.Version:
		got = fmt.Sprintf("v%d id%d", v.Version, v.ID)
	case schemas.Found:
		got = fmt.Sprintf("%d uses, %d dependencies", len(v.Uses), len(v.Dependencies))
	}
	if err != nil {
		got = schemas.CodeOf(err)
	}
	if (want != nil || err != nil) && fmt.Sprint(got) != fmt.Sprint(want) {
		f.Fatalf("got %v (%v), want %v", got, err, want)
	}
}

func serve(r *request, req any) (any, error) {
	switch req := req.(type) {
	case reg:
		return r.register(req)
	case del:
		return callDelete.serve(r, req)
	case alter:
		return callAlterConfig.serve(r, req)
	case schemas.LookupRequest:
		return r.lookup(req)
	case schemas.CheckRequest:
		reasons, err := r.check(req)
		return len(reasons) == 0, err
	case schemas.IDRequest:
		return callSchema.serve(r, req)
	case schemas.VersionRequest:
		return callVersion.serve(r, req)
	}
	return callSubjects.serve(r, req.(schemas.ListRequest))
}

// record has a required field for each letter.
func record(fields string) schemas.Schema {
	var list []string
	for _, name := range fields {
		list = append(list, fmt.Sprintf(`{"name": "%c", "type": "int"}`, name))
	}
	return schemas.Schema{Text: `{"type": "record", "name": "R", "fields": [` + strings.Join(list, ",") + `]}`}
}

func add(subject, fields string) reg { return reg{Subject: subject, Schema: record(fields)} }

var referrer = reg{Subject: "list", Schema: schemas.Schema{Text: `{"type": "array", "items": "R"}`,
	References: []schemas.Reference{{Name: "R", Subject: "s", Version: schemas.Latest}}}}

func TestVersionsAndDeletion(t *testing.T) {
	f := newFixture(t)
	f.want(reg{Subject: "s", Schema: schemas.Schema{Text: "{"}}, schemas.InvalidSchema)
	f.want(schemas.LookupRequest{Subject: "s", Schema: record("a")}, schemas.SubjectNotFound)
	f.want(add("s", "ab"), "v1 id1")
	f.want(add("s", "a"), "v2 id2")
	f.want(add("s", "ab"), "v1 id1")
	f.want(add("t", "a"), "v1 id2")
	f.want(add("s", "ac"), schemas.Incompatible)
	f.want(schemas.IDRequest{ID: 2}, "2 uses, 0 dependencies")
	f.want(schemas.IDRequest{ID: 1, Subject: "t"}, schemas.SchemaNotFound)
	f.want(del{Subject: "s", Version: 3}, schemas.VersionNotFound)
	f.want(del{Subject: "s", Version: 2, Permanent: true}, schemas.VersionNotSoftDeleted)
	f.want(del{Subject: "s", Version: schemas.Latest}, "[2]")
	f.want(del{Subject: "s", Version: 2}, schemas.VersionSoftDeleted)
	f.want(del{Subject: "s", Version: 1, KeepOne: true}, schemas.NotPermitted)
	f.want(schemas.VersionRequest{Subject: "s", Version: schemas.Latest}, "v1 id1")
	f.want(schemas.LookupRequest{Subject: "s", Schema: record("a")}, schemas.SchemaNotFound)
	f.want(schemas.LookupRequest{Subject: "s", Schema: record("a"), Deleted: true}, "v2 id2")
	f.want(add("s", "a"), "v3 id2")
	f.want(del{Subject: "s", Permanent: true}, schemas.SubjectNotSoftDeleted)
	f.want(del{Subject: "s"}, "[1 3]")
	f.want(del{Subject: "s"}, schemas.SubjectSoftDeleted)
	f.want(schemas.ListRequest{}, "[t]")
	f.want(schemas.ListRequest{DeletedOnly: true}, "[s]")
	f.want(schemas.IDRequest{ID: 1}, nil)
	f.want(del{Subject: "s", Permanent: true}, "[1 3]")
	f.want(schemas.IDRequest{ID: 1}, schemas.SchemaNotFound)
	f.want(add("s", "abc"), "v1 id3")
	f.want(add("s", "ab"), "v2 id1")
}

func TestLevels(t *testing.T) {
	// After the versions ax and ab, a reader may drop fields and a writer may add them.
	for level, accepted := range map[schemas.Level]string{schemas.None: "a b abc abx ba z", schemas.Backward: "a b ba",
		schemas.BackwardTransitive: "a", schemas.Forward: "abc abx ba", schemas.ForwardTransitive: "abx",
		schemas.Full: "ba", schemas.FullTransitive: ""} {
		f := newFixture(t)
		f.want(add("s", "ax"), nil)
		f.want(reg{Subject: "s", Schema: record("ab"), Level: schemas.None}, nil)
		f.want(alter{Set: schemas.Config{Level: level}}, nil)
		for _, fields := range strings.Fields("a b abc abx ba z") {
			f.want(schemas.CheckRequest{Subject: "s", Schema: record(fields)}, slices.Contains(strings.Fields(accepted), fields))
		}
	}
}

func TestNormalization(t *testing.T) {
	f := newFixture(t)
	one := schemas.Schema{Type: schemas.JSON, Text: `{"type": "string", "maxLength": 3}`}
	other := schemas.Schema{Type: schemas.JSON, Text: `{"maxLength": 3, "type": "string"}`}
	f.want(reg{Subject: "s", Schema: one, Normalize: true}, "v1 id1")
	f.want(reg{Subject: "s", Schema: other, Normalize: true}, "v1 id1")
	f.want(alter{Subject: "t", Set: schemas.Config{Normalize: new(true)}}, nil)
	f.want(reg{Subject: "t", Schema: one}, "v1 id1")
	f.want(reg{Subject: "u", Schema: one}, "v1 id2")
}

func useReferences(f *fixture) {
	f.want(referrer, schemas.InvalidSchema)
	f.want(add("s", "a"), "v1 id1")
	f.want(referrer, "v1 id2")
	f.want(schemas.IDRequest{ID: 2, WithDependencies: true}, "1 uses, 1 dependencies")
	f.want(del{Subject: "s"}, schemas.ReferenceExists)
	f.want(del{Subject: "list"}, nil)
	f.want(del{Subject: "s"}, nil)
	f.want(del{Subject: "s", Permanent: true}, schemas.ReferenceExists)
	f.want(del{Subject: "list", Permanent: true}, nil)
	f.want(del{Subject: "s", Permanent: true}, nil)
	if n := stateOf(f.leader.machine).space("").bytes; n != 2*itemBytes {
		f.Fatalf("two removed IDs take %d bytes", n)
	}
	f.want(add("s", "b"), "v1 id3")
	f.want(referrer, "v1 id4") // the same text and reference now mean another schema
}

func TestReferences(t *testing.T) { useReferences(newFixture(t)) }

func TestModes(t *testing.T) {
	f := newFixture(t)
	imported := func(fields string, id, n int32) reg {
		return reg{Subject: "s", Schema: record(fields), ID: id, Version: n}
	}
	f.want(add("old", "x"), "v1 id1")
	f.want(imported("a", 9, 5), schemas.NotPermitted)
	f.want(alter{Set: schemas.Config{Mode: schemas.Import}}, schemas.NotPermitted)
	f.want(del{Subject: "old", Permanent: true, Force: true}, nil)
	f.want(alter{Set: schemas.Config{Mode: schemas.Import}}, nil)
	f.want(add("s", "a"), schemas.NotPermitted)
	f.want(imported("a", 1, 5), schemas.NotPermitted) // the ID of a removed schema
	f.want(imported("a", 9, 5), "v5 id9")
	f.want(imported("b", 7, 5), schemas.NotPermitted)
	f.want(imported("b", 7, 2), "v2 id7")
	f.want(imported("b", 7, 3), "v3 id7")
	f.want(imported("b", 8, 4), "v4 id8")
	f.want(alter{Set: schemas.Config{Mode: schemas.ReadOnly}}, nil)
	f.want(add("s", "a"), "v5 id9")
	f.want(add("s", ""), schemas.NotPermitted)
	f.want(alter{Subject: "s", Set: schemas.Config{Level: schemas.None}}, schemas.NotPermitted)
	f.want(alter{Subject: "s", Set: schemas.Config{Mode: schemas.ReadWrite}}, nil)
	f.want(add("s", ""), "v6 id10")
	f.want(alter{Set: schemas.Config{Mode: schemas.ReadOnlyOverride}}, nil)
	f.want(del{Subject: "s"}, schemas.NotPermitted)
}

func TestRetriesApplyOnce(t *testing.T) {
	f := newFixture(t)
	for i, step := range [][2]any{{reg{Subject: "s", Schema: record("a"), MustCreate: true}, "v1 id1"},
		{reg{Subject: "s", Schema: record("a"), Repeat: true}, "v2 id1"}, {del{Subject: "s", Version: -1}, "[2]"}} {
		f.nonce = fmt.Sprint(i)
		f.want(step[0], step[1])
		f.want(step[0], step[1])
		if got := f.leader.machine.Apply(f.commands[i], f.time, 0); got != errStale {
			t.Fatalf("a late copy of a command returned %v", got)
		}
	}
}

func TestRestoresOfOneBackupIssueDifferentIDs(t *testing.T) {
	original := newFixture(t)
	original.want(add("s", "a"), "v1 id1")
	backup := stateOf(original.leader.machine).encode()
	issued := map[int32]bool{}
	for _, id := range []string{"b", "c", "d"} {
		f := newFixture(t)
		f.cluster = &metadata.State{ClusterID: id, Level: feature.Newest, Restored: &metadata.Restored{}}
		if err := f.leader.machine.Restore(backup); err != nil {
			t.Fatal(err)
		}
		for i := range int32(3) {
			name := id + string(rune('x'+i))
			want := rangeStart(id) + i
			f.want(add(name, name), fmt.Sprint("v1 id", want))
			issued[want] = true
		}
		if id == "c" { // The next cluster is restored from a restored one.
			backup = stateOf(f.leader.machine).encode()
		}
	}
	if len(issued) != 9 {
		t.Fatalf("the IDs collide: %v", issued)
	}
}

func TestRestoresAtLevel9SkipIDs(t *testing.T) {
	original := newFixture(t)
	original.want(add("s", "a"), "v1 id1")
	backup := stateOf(original.leader.machine).encode()
	for _, c := range []struct {
		backup []byte
		after  time.Duration
		id     int
	}{{backup, time.Minute, 100_062}, {backup, time.Hour, 103_602}, {nil, time.Hour, 107_201}} {
		f := newFixture(t)
		f.cluster, f.time = &metadata.State{ClusterID: "b", Restored: &metadata.Restored{}}, f.time.Add(c.after)
		if err := f.leader.machine.Restore(c.backup); err != nil {
			t.Fatal(err)
		}
		f.want(add("t", "b"), fmt.Sprint("v1 id", c.id))
		f.want(add("u", "c"), fmt.Sprint("v1 id", c.id+1))
	}
}

func TestStateIsBounded(t *testing.T) {
	s, text := newState(), strings.Repeat("x", schemas.MaxSchema-3*itemBytes-2)
	fill := func(k tenancy.Key) (n int32) {
		for ; ; n++ {
			c, d := &change{}, &definition{id: n + 1, Schema: schemas.Schema{Type: schemas.Opaque, Text: text}}
			c.putSchema(d)
			c.putVersion("s", version{number: d.id, def: d})
			if s.step(command{tenant: k, base: s.space(k).revision, change: c}) != nil {
				return n
			}
		}
	}
	var got []int32
	for _, k := range strings.Split("a,b,c,d,e,f,g,h,i,j,k,l,m,", ",") {
		got = append(got, fill(tenancy.Key(k)))
	}
	if fmt.Sprint(got) != "[8 8 8 8 8 8 8 8 8 8 8 8 0 32]" {
		t.Errorf("the tenants stored %v MiB", got)
	}
	if n := len(appendChange(nil, s.space("a").contents())); n > s.space("a").bytes {
		t.Errorf("%d bytes count as %d", n, s.space("a").bytes)
	}
	if maxDefaultBytes+maxTenantsBytes+maxReceiptBytes > raftlog.MaxCheckpointBytes*3/4 {
		t.Error("a full registry does not fit a checkpoint")
	}
}

func FuzzCodec(f *testing.F) {
	seeds, m := newFixture(f), newMachine()
	useReferences(seeds)
	seeds.want(alter{Set: schemas.Config{Level: schemas.Full, Normalize: new(true)}}, nil)
	seeds.want(reg{Subject: "p", Schema: record(""), Properties: map[string]string{"k": "v"}}, nil)
	useContexts(seeds)
	for _, cmd := range seeds.commands {
		f.Add(stateOf(m).encode(), cmd)
		m.Apply(cmd, time.Time{}, 0)
	}
	f.Fuzz(func(t *testing.T, checkpoint, cmd []byte) {
		m := newMachine()
		_ = m.Restore(checkpoint) // a failure leaves the state empty
		before := stateOf(m).encode()
		if m.Apply(cmd, time.Time{}, 0) != nil && !bytes.Equal(before, stateOf(m).encode()) {
			t.Fatal("a refused command changed the state")
		}
		checkCheckpoint(t, m)
	})
}

package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/machinetest"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// TestTraces plays the stories in testdata. The leader makes every decision, so the events are its requests, and "->"
// gives their replies. The schema "ab" is an Avro record with the required fields a and b. The schema "list" is an
// array of the record in version 1 of another subject.
//
//	register SUBJECT SCHEMA [of=SUBJECT] [id=N] [version=N]
//	delete SUBJECT [version=N] [permanent]
//	configure SUBJECT [level=L] [mode=M]
//	    [tenant=T] [request=NAME]   for all three. Attempts of one request have the same name
//	replay N                        a late copy of the story's Nth command reaches the log
//	delete-tenant T                 the tenant leaves the metadata, and the leader notices
//	restore                         a backup of the state begins a new cluster, one minute later
func TestTraces(t *testing.T) {
	subject := machinetest.Subject[*machine]{New: newMachine, Describe: describe, Derived: derived}
	machinetest.Play(t, subject, func(s *machinetest.Story[*machine]) func(*machinetest.Event) []string {
		tr := &tracer{story: s, fixture: newFixture(t)}
		tr.cluster.Tenants = map[string]*metadata.Tenant{"acme": {Key: "acme"}}
		tr.leader.machine = s.Machine
		tr.leader.propose = func(_ context.Context, command []byte) (any, error) {
			tr.commands = append(tr.commands, command)
			return s.Apply(command), nil
		}
		return tr.play
	})
}

type tracer struct {
	*fixture
	story    *machinetest.Story[*machine]
	requests int
}

func (tr *tracer) play(e *machinetest.Event) []string {
	switch e.Verb {
	case "replay":
		if err := tr.story.Apply(tr.commands[e.Number(e.Next())-1]); err != nil {
			return []string{fmt.Sprint("-> ", err)}
		}
		return []string{"-> done"}
	case "delete-tenant":
		delete(tr.cluster.Tenants, e.Next())
		if err := tr.leader.dropDeletedTenants(tr.Context()); err != nil {
			e.Fail(err.Error())
		}
		return nil
	case "restore":
		tr.cluster = &metadata.State{ClusterID: "b", Restored: &metadata.Restored{}}
		tr.time = tr.time.Add(time.Minute)
		return nil
	}
	tr.requests++
	req := requestOf(e)
	nonce := cmp.Or(e.Option("request"), fmt.Sprint(tr.requests))
	reply, err := serve(&request{tr.leader, tr.Context(), tenancy.Key(e.Option("tenant")), nonce}, req)
	return []string{"-> " + describeReply(reply, err)}
}

func requestOf(e *machinetest.Event) any {
	subject, version := e.Next(), int32(e.Number(e.Option("version")))
	switch e.Verb {
	case "delete":
		return del{Subject: subject, Version: version, Permanent: e.Flag("permanent")}
	case "configure":
		return alter{Subject: subject,
			Set: schemas.Config{Level: schemas.Level(e.Option("level")), Mode: schemas.Mode(e.Option("mode"))}}
	case "register":
		req := add(subject, e.Next())
		if element := e.Option("of"); element != "" {
			req.Schema = schemas.Schema{Text: referrer.Text,
				References: []schemas.Reference{{Name: "R", Subject: element, Version: 1}}}
		}
		req.ID = int32(e.Number(e.Option("id")))
		req.Version = version
		return req
	}
	e.Fail("unknown verb")
	return nil
}

func describeReply(reply any, err error) string {
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), ": ") // the rest may come from a schema library
		return fmt.Sprintf("error %d, %s", schemas.CodeOf(err), reason)
	}
	switch reply := reply.(type) {
	case schemas.Version:
		return fmt.Sprintf("version %d, ID %d", reply.Version, reply.ID)
	case []int32:
		return fmt.Sprint("deleted versions ", reply)
	}
	return "done"
}

func describeSchema(d *definition) string {
	switch {
	case d.removed():
		return "reserved, without a schema"
	case len(d.imports) > 0:
		return fmt.Sprint("list of ID ", d.imports[0].id)
	}
	fields := ""
	for _, rest := range strings.Split(strings.ReplaceAll(d.Text, " ", ""), `{"name":"`)[1:] {
		if rest[0] != 'R' {
			fields += rest[:1]
		}
	}
	return fields
}

func describeSubject(s subject) string {
	var parts []string
	for _, v := range s.versions {
		part := fmt.Sprintf("v%d is ID %d", v.number, v.def.id)
		if v.deleted {
			part += " (soft-deleted)"
		}
		parts = append(parts, part)
	}
	parts = append(parts, string(s.config.Level), string(s.config.Mode))
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

func describe(m *machine) map[string]string {
	out := map[string]string{}
	for tenant, sp := range stateOf(m).spaces {
		prefix := ""
		if tenant != tenancy.Default {
			prefix = string(tenant) + "'s "
		}
		for context, q := range sp.sequences {
			for id, slot := range q.ids {
				out[fmt.Sprint(prefix, "ID ", context, id)] = describeSchema(slot.def)
			}
		}
		for name, s := range sp.subjects {
			out[prefix+"subject "+name] = describeSubject(s)
		}
	}
	return out
}

func derived(m *machine) any {
	s := stateOf(m)
	out := []any{s.receiptBytes}
	for _, tenant := range slices.Sorted(maps.Keys(s.spaces)) {
		sp := s.spaces[tenant]
		out = append(out, sp.bytes, sp.idCount, sp.uses)
		for _, q := range sp.allSequences() {
			out = append(out, q.lastID, q.byFingerprint, q.byGUID)
			for _, id := range slices.Sorted(maps.Keys(q.ids)) {
				out = append(out, q.ids[id].importers, fmt.Sprint(q.ids[id].subjects))
			}
		}
	}
	return out
}

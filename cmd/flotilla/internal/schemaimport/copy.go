package schemaimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// ErrConflict says that an ID or a version of the source has another meaning in the cluster.
var ErrConflict = errors.New("the source conflicts with schemas in this cluster; nothing was changed")

// Report counts versions, and lists what was not copied.
type Report struct {
	Copied   int      `json:"copied"`
	Present  int      `json:"present"`
	Deleted  int      `json:"deleted"`
	Problems []string `json:"problems,omitempty"`
	// Warnings names the copied versions that do not compile.
	Warnings []string `json:"warnings,omitempty"`
}

// Progress is told how many subjects are read, or how many versions are copied. Calls may overlap.
type Progress func(done, total int)

var importMode = client.SchemaConfigChange{Set: client.SchemaConfig{Mode: "IMPORT"}, Force: true}

type copier struct {
	Report
	admin    *client.Admin
	progress Progress
}

// Copy adds what the cluster lacks. The subjects that it changes are in the mode IMPORT until the end, so after an
// interruption they refuse ordinary registrations until Copy has run again.
func Copy(
	ctx context.Context, admin *client.Admin, subjects []Subject, dryRun bool, progress Progress,
) (Report, error) {
	p, err := newPlan(ctx, admin, subjects)
	if err != nil || len(p.conflicts) > 0 {
		return Report{Problems: p.conflicts}, cmp.Or(err, ErrConflict)
	}
	c := copier{admin: admin, progress: progress, Report: Report{Present: p.present}}
	for _, s := range subjects {
		for _, problem := range s.problems {
			c.Problems = append(c.Problems, s.title()+": "+problem)
		}
	}
	if dryRun {
		c.Copied, c.Deleted = len(p.register), len(p.remove)
		return c.Report, nil
	}
	err = c.copyVersions(ctx, p)
	for _, s := range subjects {
		if err == nil && !s.skipped {
			err = c.note(s.title(), c.copyConfig(ctx, s))
		}
	}
	if err != nil {
		err = fmt.Errorf("%w; run the import again to finish it", err)
	}
	return c.Report, err
}

func (s *Subject) title() string { return cmp.Or(s.name, "global configuration") }

// note records the registry's refusal of one item, and returns any other error.
func (c *copier) note(item string, err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeInvalidRequest {
		c.Problems = append(c.Problems, item+": "+e.Message)
		return nil
	}
	return err
}

func (c *copier) copyVersions(ctx context.Context, p plan) error {
	importing := map[string]bool{}
	for _, v := range slices.Concat(p.register, p.remove) {
		if importing[v.Subject] {
			continue
		}
		importing[v.Subject] = true
		if err := c.note(v.Subject, c.beginImport(ctx, v.Subject)); err != nil {
			return err
		}
	}
	refused := highestIDs{}
	for i, v := range p.register {
		c.progress(i, len(p.register))
		_, err := c.admin.RegisterSchema(ctx,
			client.SchemaSpec{Subject: v.Subject, Schema: v.Schema, Version: v.Version, ID: v.ID, GUID: v.GUID})
		if err == nil {
			c.Copied++
			p.lastIDs.add(v)
			if err := c.warnUnlessCompiles(ctx, v); err != nil {
				return err
			}
			continue
		}
		if err := c.note(describe(v), err); err != nil {
			return err
		}
		refused.add(v)
	}
	for _, scope := range slices.Sorted(maps.Keys(refused)) {
		if id := refused[scope]; id > p.lastIDs[scope] {
			if err := c.note(fmt.Sprint("reserving ID ", scope, id), c.reserve(ctx, scope, id)); err != nil {
				return err
			}
		}
	}
	for _, v := range slices.Backward(p.remove) {
		if _, err := c.admin.DeleteSchemas(ctx, v.Subject, v.Version, false); err == nil {
			c.Deleted++
		} else if err := c.note(describe(v), err); err != nil {
			return err
		}
	}
	return nil
}

// beginImport sets the mode IMPORT. It also removes the settings of a subject with an alias, because the alias would
// lead the versions to another subject. copyConfig sets them again.
func (c *copier) beginImport(ctx context.Context, subject string) error {
	have, _, err := c.admin.SchemaConfig(ctx, subject)
	if err != nil {
		return err
	}
	change := importMode
	change.UnsetConfig = have.Alias != ""
	return c.admin.AlterSchemaConfig(ctx, subject, change)
}

// warnUnlessCompiles checks a version that the registry has stored. The registry stores only Avro that it can parse.
func (c *copier) warnUnlessCompiles(ctx context.Context, v client.SchemaVersion) (err error) {
	if t := schema.Type(v.Type); t != schema.Protobuf && t != schema.JSON {
		return nil
	}
	var found client.ResolvedSchema
	if len(v.References) > 0 {
		if found, err = c.admin.SchemaInScope(ctx, idOf(v).context, v.ID); err != nil {
			return err
		}
	}
	if _, err := schema.Parse(schema.Type(v.Type), v.Text, importsOf(found)); err != nil {
		c.Warnings = append(c.Warnings,
			fmt.Sprintf("%s was copied, but Flotilla cannot decode or validate its records: %v", describe(v), err))
	}
	return nil
}

// reserve keeps the registry from assigning IDs up to id, which records may carry. The registry assigns IDs above all
// that it has ever had, so reserve registers and removes a placeholder. A gap leaves room for later imports.
func (c *copier) reserve(ctx context.Context, scope string, id int32) error {
	const gap = 100_000
	subject := scope + "__flotilla_import"
	if err := c.admin.AlterSchemaConfig(ctx, subject, importMode); err != nil {
		return err
	}
	_, err := c.admin.RegisterSchema(ctx, client.SchemaSpec{
		Subject: subject, ID: int32(min((int64(id)/gap+2)*gap, math.MaxInt32)),
		Schema: client.Schema{Type: "AVRO", Text: `{"type":"fixed","name":"flotilla.Reserved","size":1}`}})
	for _, permanent := range []bool{false, true} {
		if err == nil {
			_, err = c.admin.DeleteSchemas(ctx, subject, 0, permanent)
		}
	}
	return err
}

func (c *copier) copyConfig(ctx context.Context, s Subject) error {
	have, _, err := c.admin.SchemaConfig(ctx, s.name)
	if err != nil {
		return err
	}
	want := s.config
	if subjectname.IsContext(s.name) {
		want.Mode = have.Mode
	}
	if reflect.DeepEqual(have, want) {
		return nil
	}
	return c.admin.AlterSchemaConfig(ctx, s.name, client.SchemaConfigChange{Set: want, Force: true,
		UnsetConfig: have != client.SchemaConfig{Mode: have.Mode}, UnsetMode: have.Mode != ""})
}

package conformance

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// format has a schema to import, and a template for schemas that import it. The template takes a name and a type.
type format struct {
	kind                             sr.SchemaType
	name, imported, template, number string
}

var formats = []format{
	{sr.TypeAvro, "Money", `{"type":"fixed","name":"Money","size":8}`,
		`{"type":"record","name":"%s","fields":[{"name":"m","type":"Money"},{"name":"total","type":"%s"}]}`, "int"},
	{sr.TypeProtobuf, "money.proto", `syntax = "proto3"; message Money {}`,
		`syntax = "proto3"; import "money.proto"; message %s { Money m = 1; %s total = 2; }`, "int32"},
	{sr.TypeJSON, "money.json", `{"type":"number"}`,
		`{"title":"%s","type":"object","properties":{"m":{"$ref":"money.json"},"total":{"type":"%s"}}}`, "integer"},
}

// TestFranz allows no error: the client has no retries, and each of its requests goes to the next broker.
func TestFranz(t *testing.T) {
	cluster, url := start(t)
	cl, err := sr.NewClient(sr.URLs(url),
		sr.HTTPClient(&http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}))
	must(t, err)
	var created []sr.SubjectSchema
	underKills(t, cluster, func() {
		for _, f := range formats {
			created = append(created, lifecycle(t, cl, f, fmt.Sprint("Order", len(created))))
		}
		for _, s := range created {
			got, err := cl.SchemaByID(t.Context(), s.ID)
			equal(t, got, err, s.Schema)
		}
	})
}

func equal[T any](t *testing.T, got T, err error, want T) {
	t.Helper()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func refused(t *testing.T, err error, want *sr.Error) {
	t.Helper()
	if e, ok := errors.AsType[*sr.ResponseError](err); !ok || e.ErrorCode != want.Code {
		t.Fatalf("got %v, want %s", err, want.Name)
	}
}

// lifecycle takes a subject from creation to soft deletion, and returns its first version.
func lifecycle(t *testing.T, cl *sr.Client, f format, subject string) sr.SubjectSchema {
	ctx := t.Context()
	base, err := cl.CreateSchema(ctx, "common/"+f.name, sr.Schema{Type: f.kind, Schema: f.imported})
	equal(t, base.Version, err, 1)
	with := func(total string) sr.Schema {
		return sr.Schema{Type: f.kind, Schema: fmt.Sprintf(f.template, subject, total),
			References: []sr.SchemaReference{{Name: f.name, Subject: base.Subject, Version: 1}}}
	}
	first, err := cl.CreateSchema(ctx, subject, with(f.number))
	equal(t, first.Type, err, f.kind)
	found, err := cl.LookupSchema(ctx, subject, with(f.number))
	equal(t, found, err, first)
	found, err = cl.SchemaByGUID(ctx, first.GUID)
	equal(t, found.Schema, err, first.Schema)
	text, err := cl.SchemaTextByVersion(ctx, subject, -1)
	equal(t, text, err, first.Schema.Schema)
	list, err := cl.SchemaReferences(ctx, base.Subject, 1)
	equal(t, list, err, []sr.SubjectSchema{first})
	refused(t, cl.DeleteSchema(ctx, base.Subject, 1, sr.SoftDelete), sr.ErrReferenceExists)

	check, err := cl.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, with("string"))
	equal(t, !check.Is && strings.Contains(fmt.Sprint(check.Messages), "total"), err, true)
	_, err = cl.CreateSchema(ctx, subject, with("string"))
	refused(t, err, sr.ErrIncompatibleSchema)
	must(t, cl.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Err)
	must(t, cl.SetMode(ctx, sr.ModeReadOnly, subject)[0].Err)
	_, err = cl.CreateSchema(ctx, subject, with("string"))
	refused(t, err, sr.ErrOperationNotPermitted)
	must(t, cl.ResetMode(ctx, subject)[0].Err)
	second, err := cl.CreateSchema(ctx, subject, with("string"))
	must(t, err)
	list, err = cl.Schemas(ctx, subject)
	equal(t, list, err, []sr.SubjectSchema{first, second})
	reset := cl.ResetCompatibility(ctx, subject)[0]
	equal(t, reset.Level, reset.Err, sr.CompatNone)

	versions, err := cl.DeleteSubject(ctx, subject, sr.SoftDelete)
	equal(t, versions, err, []int{1, 2})
	must(t, cl.DeleteSchema(ctx, subject, 2, sr.HardDelete))
	_, err = cl.SchemaByID(ctx, second.ID)
	refused(t, err, sr.ErrSchemaNotFound)
	return first
}

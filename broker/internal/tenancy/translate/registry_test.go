package translate_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/client"
)

func (u *user) schemaRegistry() (schemas.Registry, api.Broker) {
	grace := api.Principal{Type: api.UserPrincipal, Name: u.key.Qualify("grace")}
	b := inspect.Of(u.broker).Access("grpc")(api.Caller{Principal: grace})
	return schemas.Client(b), b
}

func (u *user) refusedWith(code schemas.Code) func(any, error) {
	return func(_ any, err error) {
		if u.Helper(); schemas.CodeOf(err) != code {
			u.Fatalf("%s: got %v, want %v", u.mark, err, code)
		}
		u.ok(err, nil)
	}
}

func TestSubjectsOfTenants(t *testing.T) {
	users, ctx := start(t), t.Context()
	parts := inspect.Of(users[0].broker)
	for _, u := range users {
		u.useSubjects(ctx)
	}
	acme, globex := users[1], users[2]
	foreign := tenancy.WithKey(ctx, globex.key)
	r, _ := acme.schemaRegistry()
	acme.has(acme.ok(r.GetSchema(foreign, schemas.IDRequest{ID: 1})), acme.mark)
	r, _ = users[0].schemaRegistry()
	users[0].refusedWith(schemas.Forbidden)(r.GetSchema(foreign, schemas.IDRequest{ID: 1}))

	cached, err := parts.Schemas.Refresh(ctx, acme.key, "open")
	acme.must(err)
	parsed, err := parts.Schemas.Parse(ctx, cached.ByID(1))
	acme.must(err)
	acme.has(parsed.Text(), acme.mark)
	if n := testing.AllocsPerRun(1000, func() { parts.Schemas.Cached(acme.key, "open").ByID(1).Parsed() }); n > 0 {
		t.Errorf("a cache hit allocates %v times", n)
	}

	engine := &tenantstore.Engine{Route: parts.Route, Secured: true, Now: time.Now}
	acme.must(engine.Delete(ctx, tenancy.DeleteRequest{Name: acme.mark, Force: true}))
	limit, cancel := context.WithTimeout(ctx, brokertest.Patience)
	defer cancel()
	for parts.Schemas.Cached(acme.key, "open").ByID(1) != nil && wake.Pause(limit, 20*time.Millisecond) {
		continue
	}
	acme.must(limit.Err())
	globex.has(globex.ok(parts.Schemas.ListSubjects(foreign, schemas.ListRequest{})), "[open secret]")
}

// useSubjects has a user who may use the subject open, and only list the subject secret.
func (u *user) useSubjects(ctx context.Context) {
	r, b := u.schemaRegistry()
	forbidden := u.refusedWith(schemas.Forbidden)
	allow := func(resource, name, operation string) {
		u.must(u.admin.CreateACLs(ctx,
			client.ACL{Resource: resource, Name: name, Principal: "User:grace", Host: "*", Operation: operation}))
	}
	own := schemas.RegisterRequest{Subject: "open",
		Schema: schemas.Schema{Text: `{"type":"fixed","size":1,"name":"` + u.mark + `"}`}}
	forbidden(r.RegisterSchema(ctx, own))
	allow("subject", "open", "all")
	u.has(u.ok(r.RegisterSchema(ctx, own)), "Version:1 ID:1 ")
	u.ok(u.broker.RegisterSchema(tenancy.WithKey(ctx, u.key),
		schemas.RegisterRequest{Subject: "secret", Schema: schemas.Schema{Text: `"double"`}}))
	u.has(u.ok(r.ListSubjects(ctx, schemas.ListRequest{})), "[open]")
	allow("subject", "secret", "describe")
	u.has(u.ok(r.ListSubjects(ctx, schemas.ListRequest{})), "[open secret]")
	if list := u.ok(r.ListSchemas(ctx, schemas.ListRequest{WithText: true})); strings.Contains(list, "double") {
		u.Errorf("a list shows the secret schema: %s", list)
	}
	forbidden(r.GetSchema(ctx, schemas.IDRequest{ID: 2}))
	forbidden(r.DeleteSchemas(ctx, schemas.DeleteRequest{Subject: "secret"}))
	own.References = []schemas.Reference{{Name: "s", Subject: "secret", Version: 1}}
	forbidden(r.RegisterSchema(ctx, own))
	forbidden(r.AlterSchemaConfig(ctx, schemas.AlterConfigRequest{Subject: "open", Set: schemas.Config{Mode: "IMPORT"}}))
	u.refusedWith(schemas.InvalidSchema)(r.RegisterSchema(ctx,
		schemas.RegisterRequest{Subject: "open", Schema: schemas.Schema{Type: schemas.Opaque}}))

	global := schemas.AlterConfigRequest{Set: schemas.Config{Mode: schemas.ReadOnly}} // must not affect the next tenant
	forbidden(r.AlterSchemaConfig(ctx, global))
	allow("cluster", api.ClusterName, "all")
	u.ok(r.AlterSchemaConfig(ctx, global))
	export, err := ops.Invoke(ctx, b, schemas.OpExportSchemas, schemas.Exporter.ExportSchemas, schemas.ExportRequest{})
	if u.ok(export, err); len(export.Subjects) != 1 || export.Hidden != 1 {
		u.Errorf("export: %+v, %v", export, err)
	}
}

package e2e

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// useContexts gives the ID 1 two meanings, and adds references within and across contexts, an alias and a setting.
func (s *site) useContexts() {
	s.until("contexts", func() bool { return s.b().Metadata(nil).Level >= feature.SchemaContexts })
	r := schemas.Resolving(s.b())
	for size, subject := range []string{"f", ":.eu:f"} {
		text := fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, 1+size)
		try(r.RegisterSchema(s.ctx, schemas.RegisterRequest{Subject: subject, Schema: schemas.Schema{Text: text}})).must(s.t)
	}
	for subject, element := range map[string]string{":.eu:a": "f", ":.eu:b": ":.:f", "c": ":.eu:f"} {
		try(r.RegisterSchema(s.ctx, schemas.RegisterRequest{Subject: subject, Schema: schemas.Schema{
			Text: `{"type":"array","items":"F"}`, References: []schemas.Reference{{Name: "F", Subject: element, Version: 1}},
		}})).must(s.t)
	}
	for subject, set := range map[string]schemas.Config{"alias": {Alias: ":.eu:f"}, ":.eu:": {Policy: schemas.Lenient}} {
		try(r.AlterSchemaConfig(s.ctx, schemas.AlterConfigRequest{Subject: subject, Set: set})).must(s.t)
	}
}

func TestSchemaContextsFollowAndSwitchOver(t *testing.T) {
	from, to := pair(t)
	from.useContexts()
	try(to.promote(switchover)).must(t)
	equal(t, to.schemas(), from.schemas())
	r := schemas.Resolving(to.b())
	v := try(r.GetSchemaVersion(to.ctx, schemas.VersionRequest{Subject: "alias", Version: 1})).must(t)
	equal(t, try(r.GetSchema(to.ctx, schemas.IDRequest{ID: 1, Scope: ":.eu:"})).must(t).Text, v.Text)
	equal(t, try(r.SchemaConfig(to.ctx, schemas.ConfigRequest{Subject: v.Subject})).must(t).Effective.Policy,
		schemas.Lenient)
	next := schemas.RegisterRequest{Subject: ":.eu:next", Schema: schemas.Schema{Text: `"int"`}}
	equal(t, try(r.RegisterSchema(to.ctx, next)).must(t).ID > 100_000, true)
	from.until("equal registries", func() bool { return from.schemas() == to.schemas() })
}

func TestSchemaContextsPreventPromotionOfAnOlderTarget(t *testing.T) {
	from, to := pair(t, func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.SchemaContexts - 1}
	})
	from.useContexts()
	to.awaitWarning("5 of them at the source, or they need a higher feature level")
	try(to.promote(switchover)).fails(t, "not copied")
	equal(t, fmt.Sprint(try(to.b().ListSubjects(to.ctx, schemas.ListRequest{})).must(t)), "[f]")
}

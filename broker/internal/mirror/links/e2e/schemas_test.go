package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// register registers a type named like its subject. It has a field of each subject in uses.
func (s *site) register(subject string, uses ...string) (schemas.Version, error) {
	req := schemas.RegisterRequest{Subject: subject, Level: schemas.None, Properties: map[string]string{"k": "v"}}
	var fields []string
	for _, name := range uses {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%[1]q}`, name))
		req.References = append(req.References, schemas.Reference{Name: name, Subject: name, Version: 1})
	}
	req.Text = fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, subject, strings.Join(fields, ","))
	return s.b().RegisterSchema(s.ctx, req)
}

func (s *site) schemas() string {
	return fmt.Sprint(try(s.b().ListSchemas(s.ctx, schemas.ListRequest{Deleted: true, WithText: true})).must(s.t),
		try(s.b().SchemaConfig(s.ctx, schemas.ConfigRequest{})).must(s.t).Own.Level)
}

func TestSchemasFollowAndSwitchOver(t *testing.T) {
	from, to := pair(t)
	same := func() { to.until("equal registries", func() bool { return from.schemas() == to.schemas() }) }
	try(to.b().PauseMirror(to.ctx, link)).must(t)
	for _, names := range [][]string{{"z"}, {"a", "z"}, {"soft"}, {"hard"}, {"reused"}} {
		try(from.register(names[0], names[1:]...)).must(t)
	}
	try(from.b().AlterSchemaConfig(to.ctx, schemas.AlterConfigRequest{Set: schemas.Config{Level: schemas.Full}})).must(t)
	try(to.b().ResumeMirror(to.ctx, link)).must(t)
	same()
	try(to.register("a")).fails(t, "read-only")
	for _, name := range []string{"soft", "hard", "reused"} {
		try(from.b().DeleteSchemas(to.ctx, schemas.DeleteRequest{Subject: name, Permanent: name != "soft",
			Force: true})).must(t)
	}
	try(from.register("reused", "a")).must(t)
	same()

	for round := range 2 {
		refusal := make(chan error, 1)
		go func() {
			var err error
			for n := 0; err == nil; n++ {
				_, err = from.register(fmt.Sprintf("s%d_%d", round, n))
			}
			refusal <- err
		}()
		try(to.promote(switchover)).must(t)
		try(0, <-refusal).fails(t, "read-only")
		equal(t, to.schemas(), from.schemas())
		try(to.register("soft", []string{"a", "z"}[round])).must(t)
		from, to = to, from
		same()
	}
}

func TestSchemaConflictPreventsPromotion(t *testing.T) {
	t.Parallel()
	from, to := start(t, 1), start(t, 1)
	from.topic("orders", nil)
	try(to.register("local")).must(t)
	try(to.mirror(from, "orders")).must(t)
	try(from.register("first")).must(t)
	second := try(from.register("second")).must(t)
	to.awaitWarning(`subject "first" is not copied: ID 1 belongs to another schema`)
	try(to.promote(switchover)).fails(t, "ID 1")
	equal(t, try(to.b().GetSchema(to.ctx, schemas.IDRequest{ID: second.ID})).must(t).Text, second.Text)

	try(to.promote(mirror.PromoteRequest{Force: true})).must(t)
	equal(t, try(from.register("missed")).must(t).ID, 3)
	equal(t, try(to.register("second", "local")).must(t).ID > 100_000, true)
}

func TestSchemasInBothDirections(t *testing.T) {
	a, b := pair(t)
	b.topic("returns", nil)
	b.Produce("returns", 0, "a")
	try(a.b().CreateMirror(a.ctx, mirror.CreateRequest{Name: "back", Source: b.source(), Topics: "returns"})).must(t)
	a.awaitEnd("returns", 1)
	same := func() { a.until("equal registries", func() bool { return a.schemas() == b.schemas() }) }
	var subjects []string
	bothWrite := func() {
		for _, s := range []*site{a, b} {
			name := fmt.Sprint("s", len(subjects))
			s.until("a new subject", func() bool { _, err := s.register(name); return err == nil })
			subjects = append(subjects, name)
		}
		same()
		last := len(subjects) - 1
		for _, name := range subjects[:last] {
			a.until("a cluster that can change "+name, func() bool {
				for _, s := range [][2]*site{{a, b}, {b, a}} {
					if _, err := s[0].register(name, subjects[last]); err == nil {
						change := schemas.AlterConfigRequest{Subject: name, Set: schemas.Config{Level: schemas.Full}}
						try(s[1].b().AlterSchemaConfig(a.ctx, change)).fails(t, "read-only")
						return true
					}
				}
				return false
			})
		}
		same()
	}
	promote := func(s *site, name string) {
		req := switchover
		req.Name = name
		try(s.b().PromoteMirror(s.ctx, req)).must(t)
		same()
	}
	bothWrite()
	for _, order := range [][2]*site{{b, a}, {a, b}} {
		promote(order[0], link.Name)
		try(order[1].register("missed")).fails(t, "read-only") // both links now lead here
		promote(order[1], "back")
		bothWrite()
	}
}

func TestSubjectCopiedBothWaysHasOneOwner(t *testing.T) {
	a, b := pair(t)
	try(a.register("s")).must(t)
	b.until("a copy", func() bool { return a.schemas() == b.schemas() })
	try(b.promote(switchover)).must(t)
	try(b.register("t")).must(t)
	a.until("a copy", func() bool { return a.schemas() == b.schemas() })
	try(b.b().CreateMirror(b.ctx, mirror.CreateRequest{Name: "more", Source: a.source(), Topics: "more"})).must(t)
	a.until("an owner", func() bool {
		_, err := a.register("s", "t")
		if err != nil {
			_, err = b.register("s", "t")
		}
		return err == nil
	})
	a.until("equal registries", func() bool { return a.schemas() == b.schemas() })
}

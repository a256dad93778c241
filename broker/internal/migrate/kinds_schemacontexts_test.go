package migrate_test

import "github.com/flotilla-log/flotilla/client"

// writeSchemaContext leaves a context with its own IDs and settings, a reference within it, and an alias into it.
func writeSchemaContext(s *session, name string) {
	scope := ":." + name + ":"
	list := listSchema("element")
	list.Subject = scope + list.Subject
	for _, spec := range []client.SchemaSpec{fixedSchema(scope + "element"), list} {
		try(s.admin.RegisterSchema(s.ctx, spec)).must(s)
	}
	ok(s, s.admin.AlterSchemaConfig(s.ctx, name, client.SchemaConfigChange{Set: client.SchemaConfig{Alias: list.Subject}}))
	ok(s, s.admin.AlterSchemaConfig(s.ctx, scope,
		client.SchemaConfigChange{Set: client.SchemaConfig{ValidateFields: new(true), CompatibilityPolicy: "LENIENT"}}))
}

func checkSchemaContext(s *session, name string) {
	scope := ":." + name + ":"
	list := try(s.admin.SchemaVersion(s.ctx, name, 1, false)).must(s)
	equal(s, "target of the alias", list.Subject, scope+"element-list")
	element := try(s.admin.SchemaVersion(s.ctx, scope+"element", 1, false)).must(s)
	equal(s, "dependencies", try(s.admin.SchemaInScope(s.ctx, scope, list.ID)).must(s).Dependencies,
		[]client.SchemaDependency{{Name: "F", Text: element.Text}})
	again := try(s.admin.RegisterSchema(s.ctx, fixedSchema(element.Subject))).must(s)
	equal(s, "ID of the same text", again.ID, element.ID)
	_, effective, err := s.admin.SchemaConfig(s.ctx, list.Subject)
	ok(s, err)
	equal(s, "policy", effective.CompatibilityPolicy, "LENIENT")
	equal(s, "validateFields", effective.ValidateFields != nil && *effective.ValidateFields, true)
}

package acl

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// scoped returns the name that ACLs have for a name in a call of the schema registry.
func (g guard) scoped(name string) string { return tenancy.FromContext(g.Context).Qualify(name) }

func (g guard) subjectPermission() api.Operation {
	if list, ok := g.Arg.(*schemas.ListRequest); ok && list.WithText {
		return api.OpRead
	}
	return g.Op.Permission
}

// authorizeSchemas checks the subject of a call, and the subjects that its schema refers to.
func (g guard) authorizeSchemas() error {
	subject, ok := g.Target()
	switch {
	case !ok:
		return g.noRule()
	case subject == "" && g.Op.Check == ops.Filter:
		return nil
	case subject == "" && g.Op == ops.ExportSchemas:
		return g.cluster(api.OpDescribe)
	case subject == "" && (g.Op == ops.SchemaConfig || g.Op == ops.AlterSchemaConfig):
		return g.check(g.Op.Permission, api.ResourceCluster, g.scoped(api.ClusterName))
	}
	err := g.check(g.subjectPermission(), api.ResourceSubject, g.scoped(subject))
	var references []schemas.Reference
	switch req := g.Arg.(type) {
	case *schemas.RegisterRequest:
		references = req.References
		if err == nil && req.ReusesText() { // the response has that text
			err = g.check(api.OpRead, api.ResourceSubject, g.scoped(subject))
		}
	case *schemas.LookupRequest:
		references = req.References
	case *schemas.CheckRequest:
		references = req.References
	case *schemas.AlterConfigRequest:
		if err == nil && req.Set.Mode == schemas.Import { // an import chooses IDs, which all subjects share
			err = g.check(api.OpAlterConfigs, api.ResourceCluster, g.scoped(api.ClusterName))
		}
	}
	for i := 0; i < len(references) && err == nil; i++ {
		err = g.check(api.OpRead, api.ResourceSubject, g.scoped(references[i].Subject))
	}
	return err
}

// filterSchemas removes the subjects on which the caller lacks the permission.
func (g guard) filterSchemas() {
	hidden := func(subject string) bool {
		return !g.may(g.subjectPermission(), api.ResourceSubject, g.scoped(subject))
	}
	hiddenVersion := func(v schemas.Version) bool { return hidden(v.Subject) }
	switch r := g.Result.(type) {
	case *[]string:
		*r = slices.DeleteFunc(*r, hidden)
	case *[]schemas.Version:
		*r = slices.DeleteFunc(*r, hiddenVersion)
	case *schemas.Export:
		all := len(r.Subjects)
		r.Subjects = slices.DeleteFunc(r.Subjects,
			func(s schemas.ExportedSubject) bool { return s.Name != "" && hidden(s.Name) })
		r.Hidden = all - len(r.Subjects)
	case *schemas.Found:
		if g.Err != nil {
			return
		}
		first := r.Uses[0].Subject
		if r.Uses = slices.DeleteFunc(r.Uses, hiddenVersion); len(r.Uses) == 0 {
			g.refused(*g.Caller(), api.OpRead, api.ResourceSubject, g.scoped(first))
			g.Fail(api.Errorf(api.CodeClusterNotAuthorized, "%s may not read any subject of schema %d",
				g.Caller().Principal, r.ID))
		}
	}
}

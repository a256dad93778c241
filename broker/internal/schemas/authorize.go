package schemas

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// subjectPermission is the permission in the entry, except that a list with the schemas' text needs the one to read.
func subjectPermission(g ops.Guard) api.Operation {
	if list, ok := g.Arg.(*ListRequest); ok && list.WithText {
		return api.OpRead
	}
	return g.Op.Permission
}

// namesNoSubject reports whether the subject of a request is empty.
func namesNoSubject(g ops.Guard) bool {
	subject, ok := g.Target()
	return ok && subject == ""
}

func checkSubject(g ops.Guard) error {
	subject, ok := g.Target()
	if !ok {
		return g.NoRule()
	}
	return g.Check(subjectPermission(g), api.ResourceSubject, g.Scoped(subject))
}

func checkSubjectIfNamed(g ops.Guard) error {
	if namesNoSubject(g) {
		return nil
	}
	return checkSubject(g)
}

// checkSubjectOrContext asks for the permission on the cluster if a request concerns all subjects of a context.
func checkSubjectOrContext(g ops.Guard) error {
	if name, ok := g.Target(); ok && subjectname.IsContext(name) {
		return g.Check(g.Op.Permission, api.ResourceCluster, g.Scoped(api.ClusterName))
	}
	return checkSubject(g)
}

func authorizeExport(g ops.Guard) error {
	if namesNoSubject(g) {
		return g.Cluster(api.OpDescribe)
	}
	return checkSubject(g)
}

func checkRegistration(g ops.Guard) error {
	req := g.Arg.(*RegisterRequest)
	if req.ReusesText() { // the response has that text
		if err := g.Check(api.OpRead, api.ResourceSubject, g.Scoped(req.Subject)); err != nil {
			return err
		}
	}
	return checkReferences(g, req.IDContext, req.References)
}

func checkLookup(g ops.Guard) error {
	req := g.Arg.(*LookupRequest)
	return checkReferences(g, req.IDContext, req.References)
}

func checkComparison(g ops.Guard) error {
	req := g.Arg.(*CheckRequest)
	return checkReferences(g, req.IDContext, req.References)
}

func checkReferences(g ops.Guard, idContext string, references []Reference) error {
	for _, r := range references {
		if err := g.Check(api.OpRead, api.ResourceSubject, g.Scoped(ReferenceTarget(idContext, r.Subject))); err != nil {
			return err
		}
	}
	return nil
}

func checkSettings(g ops.Guard) error {
	if err := checkAlias(g); err != nil {
		return err
	}
	return checkImportMode(g)
}

// checkAlias asks for the permissions to copy the target's schemas, because the subject's clients will get them.
func checkAlias(g ops.Guard) error {
	req := g.Arg.(*AlterConfigRequest)
	if req.Set.Alias == "" {
		return nil
	}
	if err := g.Check(api.OpWrite, api.ResourceSubject, g.Scoped(req.Subject)); err != nil {
		return err
	}
	return g.Check(api.OpRead, api.ResourceSubject, g.Scoped(AliasTarget(req.Subject, req.Set.Alias)))
}

// checkImportMode asks for a permission on the cluster, because an import chooses IDs, which all subjects share.
func checkImportMode(g ops.Guard) error {
	if g.Arg.(*AlterConfigRequest).Set.Mode != Import {
		return nil
	}
	return g.Check(api.OpAlterConfigs, api.ResourceCluster, g.Scoped(api.ClusterName))
}

func isHidden(g ops.Guard, subject string) bool {
	return !g.May(subjectPermission(g), api.ResourceSubject, g.Scoped(subject))
}

// hideAlias does not follow an alias that the caller may not describe. The request is then refused on the alias.
func hideAlias(g ops.Guard) {
	if r := g.Result.(*Resolved); r.Alias != "" && isHidden(g, r.Alias) {
		*r = Resolved{Subject: r.Alias}
	}
}

func hideSubjects(g ops.Guard) {
	list := g.Result.(*[]string)
	*list = slices.DeleteFunc(*list, func(subject string) bool { return isHidden(g, subject) })
}

func visibleVersions(g ops.Guard, list []Version) []Version {
	return slices.DeleteFunc(list, func(v Version) bool { return isHidden(g, v.Subject) })
}

func hideVersions(g ops.Guard) {
	list := g.Result.(*[]Version)
	*list = visibleVersions(g, *list)
	for i := range *list {
		v := &(*list)[i]
		v.Aliases = slices.DeleteFunc(slices.Clone(v.Aliases), func(alias string) bool { return isHidden(g, alias) })
	}
	if req, ok := g.Arg.(*ListRequest); ok && req.WithAliases { // a hidden alias must not reveal its target
		*list = slices.DeleteFunc(*list, func(v Version) bool { return len(v.Aliases) == 0 && !req.Selects(v.Subject) })
	}
}

func hideExported(g ops.Guard) {
	r := g.Result.(*Export)
	all := len(r.Subjects)
	r.Subjects = slices.DeleteFunc(r.Subjects,
		func(s ExportedSubject) bool { return !s.IsContext() && isHidden(g, s.Name) })
	r.Hidden += all - len(r.Subjects)
}

// hideUses refuses a schema unless the caller may read one of the subjects that use it.
func hideUses(g ops.Guard) {
	if g.Err != nil {
		return
	}
	r := g.Result.(*Found)
	first := r.Uses[0].Subject
	r.Uses = visibleVersions(g, r.Uses)
	if len(r.Uses) == 0 {
		g.Refused(*g.Who, api.OpRead, api.ResourceSubject, g.Scoped(first))
		g.Fail(api.Errorf(api.CodeClusterNotAuthorized, "%s may not read any subject of schema %d", g.Who.Principal, r.ID))
	}
}

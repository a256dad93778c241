package registry

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// find returns the schema that the path names. The parameter subject only selects a context: deserializers send their
// topic's subject, even if the schema belongs to another one.
func (q *request) find() (found schemas.Found, err error) {
	req := schemas.IDRequest{Scope: q.qualify(q.query.Get("subject"))}
	if guid := q.PathValue("guid"); guid != "" {
		if req.GUID, err = schemas.ParseGUID(guid); err != nil {
			return found, err
		}
	} else {
		id, err := strconv.ParseInt(q.PathValue("id"), 10, 32)
		if err != nil {
			return found, schemas.SchemaNotFound.Errorf("%.32q is not a schema ID", q.PathValue("id"))
		}
		req.ID = int32(id)
	}
	return q.GetSchema(q.ctx, req)
}

// uses returns the versions that have the schema that the path names.
func (q *request) uses() ([]schemas.Version, error) {
	found, err := q.find()
	deleted := q.flag("deleted")
	return slices.DeleteFunc(found.Uses, func(v schemas.Version) bool { return v.Deleted && !deleted }), err
}

func getSchema(q *request) (any, error) {
	found, err := q.find()
	if err != nil {
		return nil, err
	}
	d, err := q.formattedIn(found.IDContext, schemas.Version{ID: found.ID, GUID: found.GUID, Schema: found.Schema})
	if err != nil || !q.flag("fetchMaxId") {
		return d, err
	}
	all, err := q.ListSchemas(q.ctx, schemas.ListRequest{Select: explicit(found.IDContext), Deleted: true})
	d.MaxID = found.ID
	for _, v := range all {
		d.MaxID = max(d.MaxID, v.ID)
	}
	return d, err
}

func subjectsOfID(q *request) (any, error) {
	uses, err := q.uses()
	var names []string
	for _, v := range uses {
		names = append(names, v.Subject)
	}
	slices.Sort(names)
	return page(q, slices.Compact(names)), err
}

func versionsOfID(q *request) (any, error) {
	uses, err := q.uses()
	list := []document{}
	for _, v := range page(q, uses) {
		list = append(list, document{Subject: v.Subject, Version: v.Version})
	}
	return list, err
}

// idsOfGUID lists one ID for each context that has the schema.
func idsOfGUID(q *request) (any, error) {
	found, err := q.find()
	ids := map[string]int32{}
	for _, v := range slices.Backward(found.Uses) {
		ids[contextName(subjectname.Context(v.Subject))] = v.ID
	}
	var list []object
	for _, context := range slices.Sorted(maps.Keys(ids)) {
		list = append(list, object{"context": context, "id": ids[context]})
	}
	return list, err
}

func listSchemas(q *request) (any, error) {
	req := q.search(q.query.Get("subjectPrefix"))
	req.LatestOnly, req.WithText, req.WithAliases = q.flag("latestOnly"), true, q.flag("aliases")
	versions, err := q.ListSchemas(q.ctx, req)
	if ruleType := q.query.Get("ruleType"); ruleType != "" {
		versions = slices.DeleteFunc(versions, func(v schemas.Version) bool { return !hasRule(v.RuleSet, ruleType) })
	}
	type listed struct {
		*document
		Aliases []string `json:"aliases,omitempty"`
	}
	list := []listed{}
	for _, v := range page(q, versions) {
		list = append(list, listed{documentOf(v), v.Aliases})
	}
	return list, err
}

func hasRule(ruleSet, ruleType string) bool {
	type rule struct{ Type string }
	var set struct{ MigrationRules, DomainRules, EncodingRules []rule }
	_ = json.Unmarshal([]byte(ruleSet), &set) // what is not a rule has no type
	return slices.Contains(slices.Concat(set.MigrationRules, set.DomainRules, set.EncodingRules), rule{ruleType})
}

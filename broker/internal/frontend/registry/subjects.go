package registry

import (
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

func listSubjects(q *request) (any, error) {
	prefix := q.query.Get("subjectPrefix")
	if !q.query.Has("subjectPrefix") && !q.prefixed {
		prefix = subjectname.Any
	}
	names, err := q.ListSubjects(q.ctx, q.search(prefix))
	return page(q, names), err
}

func listVersions(q *request) (any, error) {
	req, negative := q.selection(), q.flag("deletedAsNegative")
	req.Subject = q.subject
	versions, err := q.ListSchemas(q.ctx, req)
	var numbers []int32
	for _, v := range versions {
		if v.Deleted && negative {
			v.Version = -v.Version
		}
		numbers = append(numbers, v.Version)
	}
	return page(q, numbers), err
}

func getVersion(q *request) (any, error) {
	return q.formatted(q.inAnyContext(func(subject string) (schemas.Version, error) {
		return q.GetSchemaVersion(q.ctx,
			schemas.VersionRequest{Subject: subject, Version: q.version, Deleted: q.flag("deleted")})
	}))
}

// register leaves the schema out of its response, because clients would cache it in place of the form that they sent.
// The exception is a version that has inherited something: a serializer takes the rules to apply from the response.
func register(q *request) (any, error) {
	var d struct {
		document
		SchemaTagsToAdd, SchemaTagsToRemove [1]*struct{} // a longer list is cut
		PropagateSchemaTags                 bool
	}
	if err := q.decode(&d); err != nil {
		return nil, err
	}
	if d.SchemaTagsToAdd[0] != nil || d.SchemaTagsToRemove[0] != nil || d.PropagateSchemaTags {
		return nil, schemas.NotPermitted.Errorf("the registry does not edit tags: write them into the schema")
	}
	req := schemas.RegisterRequest{
		Subject: q.subject, Schema: d.schema(), Normalize: q.flag("normalize"), Version: max(d.Version, 0),
		AsLatest: d.Version == schemas.Latest, Numbered: d.Version != 0}
	if d.ID > 0 { // clients send -1 for none
		req.ID, req.GUID = d.ID, d.GUID
	}
	v, err := q.RegisterSchema(q.ctx, req)
	inherited := req.Metadata == "" && v.Metadata != "" || req.RuleSet == "" && v.RuleSet != ""
	if inherited || req.Numbered || req.ReusesText() {
		return documentOf(v), err
	}
	return document{ID: v.ID, Version: v.Version, GUID: v.GUID}, err
}

func lookup(q *request) (any, error) {
	var d document
	if err := q.decode(&d); err != nil {
		return nil, err
	}
	return q.formatted(q.inAnyContext(func(subject string) (schemas.Version, error) {
		return q.LookupSchema(q.ctx, schemas.LookupRequest{
			Subject: subject, Schema: d.schema(), Normalize: q.flag("normalize"), Deleted: q.flag("deleted")})
	}))
}

func check(q *request) (any, error) {
	var d document
	if err := q.decode(&d); err != nil {
		return nil, err
	}
	reasons, err := q.CheckSchema(q.ctx, schemas.CheckRequest{
		Subject: q.subject, Schema: d.schema(), Version: q.version, Normalize: q.flag("normalize")})
	result := object{"is_compatible": len(reasons) == 0}
	if q.flag("verbose") {
		result["messages"] = append([]string{}, reasons...)
	}
	return result, err
}

func remove(q *request) (any, error) {
	versions, err := q.DeleteSchemas(q.ctx,
		schemas.DeleteRequest{Subject: q.subject, Version: q.version, Permanent: q.flag("permanent")})
	if q.version != 0 && len(versions) == 1 {
		return versions[0], err
	}
	return versions, err
}

func referrers(q *request) (any, error) {
	versions, err := q.SchemaReferrers(q.ctx, schemas.VersionRequest{Subject: q.subject, Version: q.version})
	var ids []int32
	for _, v := range versions {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return page(q, slices.Compact(ids)), err
}

// latestWithMetadata returns the highest version whose metadata has all of the given properties.
func latestWithMetadata(q *request) (any, error) {
	keys, values := q.query["key"], q.query["value"]
	if len(keys) != len(values) {
		return nil, badRequest.Errorf("each key needs one value")
	}
	versions, err := q.ListSchemas(q.ctx,
		schemas.ListRequest{Subject: q.subject, Deleted: q.flag("deleted"), WithText: true})
	if err != nil {
		return nil, err
	}
	for _, v := range slices.Backward(versions) {
		var metadata struct{ Properties map[string]any }
		has := func(key, value string) bool { return metadata.Properties[key] == value }
		if json.Unmarshal([]byte(v.Metadata), &metadata) == nil && slices.EqualFunc(keys, values, has) {
			return q.formatted(v, nil)
		}
	}
	return nil, schemas.SchemaNotFound.Errorf("no version of subject %q has this metadata", q.subject)
}

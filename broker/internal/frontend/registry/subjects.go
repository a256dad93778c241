package registry

import (
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

func listSubjects(q *request) (any, error) {
	names, err := q.ListSubjects(q.ctx, q.selection())
	return page(q, names), err
}

func listVersions(q *request) (any, error) {
	versions, err := q.ListSchemas(q.ctx, q.selection())
	var numbers []int32
	for _, v := range versions {
		numbers = append(numbers, v.Version)
	}
	return page(q, numbers), err
}

func getVersion(q *request) (any, error) {
	return q.formatted(q.GetSchemaVersion(q.ctx,
		schemas.VersionRequest{Subject: q.subject, Version: q.version, Deleted: q.flag("deleted")}))
}

// register leaves the schema out of its response, because clients would cache it in place of the form that they sent.
// The exception is a version that has inherited something: a serializer takes the rules to apply from the response.
func register(q *request) (any, error) {
	var d document
	if err := q.decode(&d); err != nil {
		return nil, err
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
	return q.formatted(q.LookupSchema(q.ctx, schemas.LookupRequest{
		Subject: q.subject, Schema: d.schema(), Normalize: q.flag("normalize"), Deleted: q.flag("deleted")}))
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

package registry

import (
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// find returns the schema that the path names. It ignores the parameter subject: deserializers send their topic's
// subject to select a context, even if the schema belongs to another subject.
func (q *request) find() (found schemas.Found, err error) {
	var req schemas.IDRequest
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
	found, err = q.GetSchema(q.ctx, req)
	if !q.flag("deleted") {
		found.Uses = slices.DeleteFunc(found.Uses, func(v schemas.Version) bool { return v.Deleted })
	}
	return found, err
}

func getSchema(q *request) (any, error) {
	found, err := q.find()
	d, err := q.formatted(schemas.Version{ID: found.ID, GUID: found.GUID, Schema: found.Schema}, err)
	if err != nil || !q.flag("fetchMaxId") {
		return d, err
	}
	all, err := q.ListSchemas(q.ctx, schemas.ListRequest{Deleted: true})
	for _, v := range all {
		d.MaxID = max(d.MaxID, v.ID)
	}
	return d, err
}

func subjectsOfID(q *request) (any, error) {
	found, err := q.find()
	var names []string
	for _, v := range found.Uses {
		names = append(names, v.Subject)
	}
	slices.Sort(names)
	return page(q, slices.Compact(names)), err
}

func versionsOfID(q *request) (any, error) {
	found, err := q.find()
	list := []document{}
	for _, v := range page(q, found.Uses) {
		list = append(list, document{Subject: v.Subject, Version: v.Version})
	}
	return list, err
}

func idsOfGUID(q *request) (any, error) {
	found, err := q.find()
	return []object{{"context": ".", "id": found.ID}}, err
}

func listSchemas(q *request) (any, error) {
	req := q.selection()
	req.LatestOnly, req.WithText = q.flag("latestOnly"), true
	versions, err := q.ListSchemas(q.ctx, req)
	list := []*document{}
	for _, v := range page(q, versions) {
		list = append(list, documentOf(v))
	}
	return list, err
}

package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// bodyBytesMax leaves room for the escapes in the largest schema.
const bodyBytesMax = 3 * schemas.MaxSchema

// request is an authenticated request.
type request struct {
	*http.Request
	schemas.Registry
	broker  api.Broker
	release string // of this broker
	ctx     context.Context

	prefixed      bool   // the path begins with a context
	context       string // of that prefix
	subject       string // qualified; the context if the path has no subject
	version       int32  // 0 if the path has none
	query         url.Values
	offset, limit int
	body          []byte
}

func (q *request) run(in *rest.Request, r *route, prefix string) (_ any, err error) {
	defer in.Memory.Close() // the response does not need the body's memory
	if err := q.parsePrefix(prefix); err != nil {
		return nil, err
	}
	if err := q.parseURL(); err != nil {
		return nil, err
	}
	if q.body, err = in.ReadBody(q.ctx, bodyBytesMax); err != nil {
		return nil, err
	}
	if err := in.TakeSlots(q.ctx, r.weight(), requestTimeout); err != nil {
		return nil, err
	}
	return r.handle(q)
}

func (q *request) parseURL() (err error) {
	q.subject = q.qualify(q.PathValue("subject"))
	if q.query, err = url.ParseQuery(q.URL.RawQuery); err != nil {
		return badRequest.Errorf("invalid query: %v", err)
	}
	if q.offset, err = strconv.Atoi(cmp.Or(q.query.Get("offset"), "0")); err != nil || q.offset < 0 {
		return badRequest.Errorf("offset must be an integer of at least 0")
	}
	if q.limit, err = strconv.Atoi(cmp.Or(q.query.Get("limit"), "-1")); err != nil {
		return badRequest.Errorf("limit must be an integer")
	}
	if text := q.PathValue("version"); strings.EqualFold(text, "latest") || text == "-1" {
		q.version = schemas.Latest
	} else if text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 1 {
			return schemas.InvalidVersion.Errorf("invalid version %.32q: use a positive number or latest", text)
		}
		q.version = int32(n)
	}
	return nil
}

func (q *request) decode(into any) error {
	if !utf8.Valid(q.body) {
		return badRequest.Errorf("the request body is not UTF-8")
	}
	err := json.Unmarshal(bytes.TrimPrefix(q.body, []byte("\ufeff")), into)
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badRequest.Errorf("%.200s: expected %s, got %.40s", cmp.Or(e.Field, "the request body"), e.Type.Kind(),
			e.Value)
	}
	if err != nil {
		return badRequest.Errorf("invalid request body: %v", err)
	}
	return nil
}

// flag reads a boolean parameter. Python sends "True".
func (q *request) flag(name string) bool { return strings.EqualFold(q.query.Get(name), "true") }

// selection reads the parameters of a list of versions.
func (q *request) selection() schemas.ListRequest {
	only := q.flag("deletedOnly") || q.flag("deleted_only")
	return schemas.ListRequest{Deleted: only || q.flag("deleted"), DeletedOnly: only}
}

// search is selection for a list of the subjects with a prefix.
func (q *request) search(prefix string) schemas.ListRequest {
	req := q.selection()
	// The leader splits Select once for each subject, so it gets no more than twice the length of the longest name.
	req.Select = explicit(q.qualify(prefix[:min(len(prefix), 2*schemas.MaxSubject)]))
	req.Prefix = subjectname.Canonical(strings.TrimPrefix(req.Select, subjectname.Any))
	return req
}

// page applies offset and limit. The result is never nil.
func page[T any](q *request, list []T) []T {
	if q.offset >= len(list) {
		return []T{}
	}
	if list = list[q.offset:]; q.limit > 0 && q.limit < len(list) {
		return list[:q.limit]
	}
	return list
}

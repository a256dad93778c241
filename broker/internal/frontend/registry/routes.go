package registry

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

type handler func(*request) (any, error)

type route struct {
	method, path string
	handle       handler
}

var routes = []route{
	{"GET", "", fixed(object{})},
	{"POST", "", fixed(object{})},
	{"GET", "/v1/metadata/id", clusterID},
	{"GET", "/v1/metadata/version", serverVersion},
	{"GET", "/contexts", fixed([]string{"."})},

	{"GET", "/schemas", listSchemas},
	{"GET", "/schemas/types", fixed([]schemas.Type{schemas.JSON, schemas.Protobuf, schemas.Avro})},
	{"GET", "/schemas/ids/{id}", getSchema},
	{"GET", "/schemas/ids/{id}/schema", textOf(getSchema)},
	{"GET", "/schemas/ids/{id}/subjects", subjectsOfID},
	{"GET", "/schemas/ids/{id}/versions", versionsOfID},
	{"GET", "/schemas/guids/{guid}", getSchema},
	{"GET", "/schemas/guids/{guid}/ids", idsOfGUID},

	{"GET", "/subjects", listSubjects},
	{"POST", "/subjects/{subject}", lookup},
	{"DELETE", "/subjects/{subject}", remove},
	{"GET", "/subjects/{subject}/metadata", latestWithMetadata},
	{"GET", "/subjects/{subject}/versions", listVersions},
	{"POST", "/subjects/{subject}/versions", register},
	{"GET", "/subjects/{subject}/versions/{version}", getVersion},
	{"DELETE", "/subjects/{subject}/versions/{version}", remove},
	{"GET", "/subjects/{subject}/versions/{version}/schema", textOf(getVersion)},
	{"GET", "/subjects/{subject}/versions/{version}/referencedby", referrers},

	{"POST", "/compatibility/subjects/{subject}/versions", check},
	{"POST", "/compatibility/subjects/{subject}/versions/{version}", check},

	{"GET", "/config", getConfig},
	{"PUT", "/config", putConfig},
	{"DELETE", "/config", deleteConfig},
	{"GET", "/config/{subject}", getConfig},
	{"PUT", "/config/{subject}", putConfig},
	{"DELETE", "/config/{subject}", deleteConfig},
	{"GET", "/mode", getMode},
	{"PUT", "/mode", putMode},
	{"DELETE", "/mode", deleteMode},
	{"GET", "/mode/{subject}", getMode},
	{"PUT", "/mode/{subject}", putMode},
	{"DELETE", "/mode/{subject}", deleteMode},
}

func fixed(result any) handler { return func(*request) (any, error) { return result, nil } }

// name is the route's label in metrics.
func (r *route) name() string {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.path, "/"), "/")
	return r.method + " /" + first
}

// weight is the number of slots that a request takes. Some routes load many schemas.
func (r *route) weight() int64 {
	if r.path == "/schemas" || strings.HasSuffix(r.path, "/metadata") {
		return slots / 2
	}
	return 1
}

// match finds the route of a request, and sets its path values. Unlike http.ServeMux, it never cleans a path, because
// a subject may have any name.
func match(r *http.Request) (*route, error) {
	// EscapedPath would decode %2F if the client has left any other character unescaped.
	path, method := cmp.Or(r.URL.RawPath, r.URL.EscapedPath()), r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if method != http.MethodDelete { // there, a slash at the end is more likely a name that a script left empty
		path = strings.TrimSuffix(path, "/")
	}
	segments, code := strings.Split(path, "/"), noRoute
	fits := func(pattern, s string) bool { return pattern == s || s != "" && strings.HasPrefix(pattern, "{") }
	for i := range routes {
		patterns := strings.Split(routes[i].path, "/")
		if !slices.EqualFunc(patterns, segments, fits) {
			continue
		}
		if routes[i].method != method {
			code = wrongMethod
			continue
		}
		for j, pattern := range patterns {
			if strings.HasPrefix(pattern, "{") {
				value, _ := url.PathUnescape(segments[j]) // the server has checked the escapes
				r.SetPathValue(strings.Trim(pattern, "{}"), value)
			}
		}
		return &routes[i], nil
	}
	return nil, code.Errorf("HTTP %d %s", int(code), http.StatusText(int(code)))
}

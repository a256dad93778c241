package registry

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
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
	{"GET", "/contexts", listContexts},
	{"DELETE", "/contexts/{context}", deleteContext},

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

func newRouter() *rest.Router[*route] {
	router := &rest.Router[*route]{HeadAsGet: true}
	for i, r := range routes {
		router.Add(r.method, r.path, &routes[i])
	}
	return router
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

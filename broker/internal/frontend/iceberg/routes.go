package iceberg

import (
	"context"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

type route struct {
	method, path string
	// name is the operation's ID in the specification, and a metric label.
	name   string
	handle rest.Handler
}

// routes are below /v1, because the catalog gives its clients no prefix.
var routes = []route{
	{http.MethodGet, "/namespaces", "listNamespaces", listNamespaces},
	{http.MethodGet, "/namespaces/{namespace}", "loadNamespaceMetadata", loadNamespace},
	{http.MethodHead, "/namespaces/{namespace}", "namespaceExists", namespaceExists},
	{http.MethodGet, "/namespaces/{namespace}/tables", "listTables", listTables},
	{http.MethodGet, "/namespaces/{namespace}/tables/{table}", "loadTable", loadTable},
	{http.MethodHead, "/namespaces/{namespace}/tables/{table}", "tableExists", tableExists},
	{http.MethodPost, "/namespaces/{namespace}/tables/{table}/metrics", "reportMetrics", reportMetrics},
	{http.MethodGet, "/namespaces/{namespace}/views", "listViews", listViews},
	{http.MethodGet, "/namespaces/{namespace}/views/{view}", "loadView", loadView},
	{http.MethodHead, "/namespaces/{namespace}/views/{view}", "viewExists", loadView},
}

func newRouter() *rest.Router[route] {
	router := new(rest.Router[route])
	router.Add(http.MethodGet, "/v1/config", route{name: "getConfig", handle: getConfig})
	for _, r := range routes {
		router.Add(r.method, "/v1"+r.path, r)
	}
	return router
}

// unrouted is the error of a request without a route. It depends on nothing that is stored.
func unrouted(r *http.Request) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return refuse(http.StatusNotFound, "NotFoundException", "the catalog has no such endpoint")
	}
	return refuse(http.StatusForbidden, "ForbiddenException",
		"the catalog is read-only: write to a table's topic, and create a table with the topic setting iceberg.mode")
}

// getConfig accepts any warehouse. Its list of endpoints lets clients refuse a write before they send it.
func getConfig(context.Context, *rest.Request) (any, error) {
	var endpoints []string
	for _, r := range routes {
		endpoints = append(endpoints, r.method+" /v1/{prefix}"+r.path)
	}
	return object{"defaults": object{}, "overrides": object{}, "endpoints": endpoints}, nil
}

// reportMetrics drops a report. The server discards the body.
func reportMetrics(context.Context, *rest.Request) (any, error) { return noContent{}, nil }

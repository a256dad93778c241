package iceberg

import (
	"context"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
)

// visible returns the caller's namespace, with those of its tables that exist and that the caller may describe.
func visible(ctx context.Context, q *rest.Request) (tables.List, error) {
	list, err := tables.ListTables(ctx, q.Broker)
	if err != nil {
		return list, err
	}
	if list.External { // not 404, whose message clients drop
		return list, badRequest("this cluster's tables are in an external catalog: connect to that catalog instead")
	}
	absent := func(t tables.Table) bool { return !t.Exists || t.Namespace != list.Namespace }
	list.Tables = slices.DeleteFunc(list.Tables, absent)
	return list, nil
}

// findNamespace is visible for a request that names a namespace.
func findNamespace(ctx context.Context, q *rest.Request, name string) (tables.List, error) {
	list, err := visible(ctx, q)
	if err == nil && name != list.Namespace {
		err = refuse(http.StatusNotFound, "NoSuchNamespaceException",
			"there is no namespace %.256q: the tables are in %q", name, list.Namespace)
	}
	return list, err
}

// listNamespaces always has one page, with at most one namespace.
func listNamespaces(ctx context.Context, q *rest.Request) (any, error) {
	if parent := q.HTTP.URL.Query().Get("parent"); parent != "" {
		_, err := findNamespace(ctx, q, parent)
		return object{"namespaces": [][]string{}}, err
	}
	list, err := visible(ctx, q)
	return object{"namespaces": [][]string{{list.Namespace}}}, err
}

func loadNamespace(ctx context.Context, q *rest.Request) (any, error) {
	list, err := findNamespace(ctx, q, q.HTTP.PathValue("namespace"))
	return object{"namespace": []string{list.Namespace}, "properties": object{}}, err
}

func namespaceExists(ctx context.Context, q *rest.Request) (any, error) {
	_, err := loadNamespace(ctx, q)
	return noContent{}, err
}

func listViews(ctx context.Context, q *rest.Request) (any, error) {
	_, err := loadNamespace(ctx, q)
	return object{"identifiers": []object{}}, err
}

func loadView(context.Context, *rest.Request) (any, error) {
	return nil, refuse(http.StatusNotFound, "NoSuchViewException", "the catalog has no views")
}

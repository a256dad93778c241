package iceberg

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
)

// listTables uses the last name of a page as the token of the next, so that any broker can continue. A client that
// sends no pageSize gets all tables.
func listTables(ctx context.Context, q *rest.Request) (any, error) {
	query := q.HTTP.URL.Query()
	size, err := strconv.Atoi(cmp.Or(query.Get("pageSize"), strconv.Itoa(math.MaxInt)))
	if err != nil || size < 1 {
		return nil, badRequest("pageSize must be a positive whole number")
	}
	list, err := findNamespace(ctx, q, q.HTTP.PathValue("namespace"))
	if err != nil {
		return nil, err
	}
	after := query.Get("pageToken")
	page := slices.DeleteFunc(list.Tables, func(t tables.Table) bool { return t.Name <= after })
	result := object{}
	if len(page) > size {
		page = page[:size]
		result["next-page-token"] = page[size-1].Name
	}
	identifiers := []object{}
	for _, t := range page {
		identifiers = append(identifiers, object{"namespace": []string{t.Namespace}, "name": t.Name})
	}
	result["identifiers"] = identifiers
	return result, nil
}

// findTable gives the same error for a table that is missing and for one that the caller may not describe.
func findTable(ctx context.Context, q *rest.Request) (tables.Table, error) {
	list, err := visible(ctx, q)
	if err != nil {
		return tables.Table{}, err
	}
	for _, t := range list.Tables {
		if t.Namespace == q.HTTP.PathValue("namespace") && t.Name == q.HTTP.PathValue("table") {
			return t, nil
		}
	}
	return tables.Table{}, noSuchTable(q.HTTP)
}

// noSuchTable is also the error for an unknown namespace. Clients look for a metadata table, such as
// NAMESPACE.TABLE.snapshots, as a table first, and go on only after this error.
func noSuchTable(r *http.Request) error {
	return refuse(http.StatusNotFound, "NoSuchTableException", "there is no table %.256q in namespace %.256q",
		r.PathValue("table"), r.PathValue("namespace"))
}

func tableExists(ctx context.Context, q *rest.Request) (any, error) {
	_, err := findTable(ctx, q)
	return noContent{}, err
}

func loadTable(ctx context.Context, q *rest.Request) (any, error) {
	snapshots := cmp.Or(strings.ToLower(q.HTTP.URL.Query().Get("snapshots")), "all")
	if snapshots != "all" && snapshots != "refs" {
		return nil, badRequest("snapshots must be all or refs")
	}
	t, err := findTable(ctx, q)
	if err != nil {
		return nil, err
	}
	loaded, err := tables.LoadTable(ctx, q.Broker, t.Topic)
	if err != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition { // it was dropped meanwhile
		return nil, noSuchTable(q.HTTP)
	}
	if err != nil {
		return nil, err
	}
	// A metadata file never changes.
	etag := fmt.Sprintf(`"%.16x"`, sha256.Sum256([]byte(snapshots+" "+loaded.MetadataLocation)))
	if hasETag(q.HTTP, etag) {
		return tagged{etag, notModified{}}, nil
	}
	if err := q.Reserve(ctx, int64(len(loaded.Metadata))); err != nil {
		return nil, err
	}
	var metadata any = loaded.Metadata
	if snapshots == "refs" {
		metadata, err = withReferencedSnapshots(loaded.Metadata)
	}
	result := object{"metadata-location": loaded.MetadataLocation, "metadata": metadata, "config": object{}}
	return tagged{etag, result}, err
}

func hasETag(r *http.Request, etag string) bool {
	for known := range strings.SplitSeq(r.Header.Get("If-None-Match"), ",") {
		if strings.TrimPrefix(strings.TrimSpace(known), "W/") == etag {
			return true
		}
	}
	return false
}

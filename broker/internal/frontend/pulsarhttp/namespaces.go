package pulsarhttp

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

const policiesBytesMax = 64 << 10

type namespaceDocument struct {
	admin.Policies
	Clusters []string `json:"replication_clusters"`
	Allowed  []string `json:"allowed_clusters"`
}

// knownFields are those of a namespaceDocument, and two without effect: bundles only spread Pulsar's load, and Java's
// client derives clusterThatCanDeleteNamespace from the clusters.
var knownFields = []string{"deduplicationEnabled", "retention_policies", "autoTopicCreationOverride", "properties",
	"schema_compatibility_strategy", "schema_validation_enforced", "is_allow_auto_update_schema", "replication_clusters",
	"allowed_clusters", "message_ttl_in_seconds", "subscription_expiration_time_minutes", "backlog_quota_map",
	"compaction_threshold", "persistence", "deduplicationSnapshotIntervalSeconds", "bundles",
	"clusterThatCanDeleteNamespace"}

func listNamespaces(q *request) (any, error) {
	names, err := q.admin.Namespaces(q.ctx, q.broker, q.tenant)
	full := []string{}
	for _, name := range names {
		full = append(full, q.tenant+"/"+name)
	}
	return full, err
}

func getNamespace(_ *request, ns *admin.Namespace) (any, error) {
	p := ns.Policies
	p.SchemaRequired = cmp.Or(p.SchemaRequired, new(false))
	return struct {
		admin.Policies
		Properties map[string]string `json:"properties"` // also if there are none
		Clusters   []string          `json:"replication_clusters"`
	}{p, orEmpty(p.Properties), clusters}, nil
}

func createNamespace(q *request) (any, error) {
	if len(q.body) > policiesBytesMax {
		return nil, refuse(http.StatusRequestEntityTooLarge, "the policies exceed %d bytes", policiesBytesMax)
	}
	var doc namespaceDocument
	var fields object
	if err := cmp.Or(q.decode(&doc), q.decode(&fields)); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkClusters(doc.Clusters), checkClusters(doc.Allowed)); err != nil {
		return nil, err
	}
	if !q.host.Secured {
		delete(fields, "auth_policies") // every client has every permission
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(knownFields, name) && !unset(fields[name]) {
			return nil, refuse(http.StatusPreconditionFailed, "Flotilla does not support the policy %.100q", name)
		}
	}
	return nil, q.admin.CreateNamespace(q.ctx, q.broker, q.tenant, q.PathValue("namespace"), normalized(doc.Policies))
}

// unset reports whether a JSON value is what clients send for a policy that is off.
func unset(value any) bool {
	switch v := value.(type) {
	case object:
		return unset(slices.Collect(maps.Values(v)))
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !unset(item) })
	}
	return slices.Contains([]any{nil, false, 0.0, -1.0, "", "None", "Full"}, value)
}

func deleteNamespace(q *request, ns *admin.Namespace) (any, error) {
	if q.flag("force") {
		return nil, errForce
	}
	return nil, ns.Delete(q.ctx)
}

func replication(q *request, _ *admin.Namespace) (any, error) {
	var names []string
	if err := q.decode(&names); err != nil || q.Method != http.MethodPost {
		return clusters, err
	}
	return nil, checkClusters(names)
}

package pulsarhttp

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

// backlogRoutes serve admin.BacklogPolicies, truncation and compaction.
func backlogRoutes() []route {
	quotas := policy{func(p *policies) any { return quotaDocuments(p.Quotas) }, editQuota}
	return slices.Concat(
		parameter("messageTTL", func(p *policies) **int32 { return &p.TTLSeconds }),
		parameter("subscriptionExpirationTime", func(p *policies) **int32 { return &p.SubscriptionExpiryMinutes }),
		field("compactionThreshold", "compactionThreshold", nil, func(p *policies) **int64 { return &p.CompactionBytes }),
		field("persistence", "persistence", nil, func(p *policies) **admin.Persistence { return &p.Persistence }),
		field("deduplicationSnapshotInterval", "deduplicationSnapshotInterval", nil,
			func(p *policies) **int32 { return &p.SnapshotSeconds }),
		quotas.routes("backlogQuota", "backlogQuota"),
		[]route{
			{"GetPolicy", "GET" + namespacePath + "/backlogQuotaMap", onNamespace(quotas.ofNamespace)},
			{"GetPolicy", "GET" + topicPath + "/backlogQuotaMap", onTopic(quotas.ofTopic)},
			{"Truncate", "DELETE" + topicPath + "/truncate", alter(pulsar.Truncate, nil)},
			{"Compact", "PUT" + topicPath + "/compaction", alter(pulsar.Compact, nil)},
			{"CompactionStatus", "GET" + topicPath + "/compaction", onPartition(compactionStatus)},
		})
}

// parameter is field for a number that clients send in the body for a namespace, and in the query for a topic.
func parameter(name string, at func(*policies) **int32) []route {
	p := replaced(nil, at)
	return policy{p.get, func(q *request, next *policies) error {
		if value := q.URL.Query().Get(name); value != "" {
			q.body = []byte(value)
		}
		return p.edit(q, next)
	}}.routes(name, name)
}

// quotaDocument adds the former name of the size limit, which older clients use.
type quotaDocument struct {
	admin.BacklogQuota
	Limit *int64 `json:"limit,omitempty"`
}

func quotaDocuments(quotas map[string]admin.BacklogQuota) map[string]quotaDocument {
	out := map[string]quotaDocument{}
	for kind, quota := range quotas {
		out[kind] = quotaDocument{quota, &quota.Bytes}
	}
	return out
}

func editQuota(q *request, p *policies) error {
	kind := cmp.Or(q.URL.Query().Get("backlogQuotaType"), admin.QuotaBySize)
	if err := admin.CheckQuotaType(kind); err != nil {
		return refuse(http.StatusBadRequest, "%v", err)
	}
	quotas := map[string]admin.BacklogQuota{}
	maps.Copy(quotas, p.Quotas)
	delete(quotas, kind)
	p.Quotas = quotas
	if q.Method == http.MethodDelete {
		return nil
	}
	var doc admin.BacklogQuota
	if err := q.decode(&doc); err != nil {
		return err
	}
	if err := doc.Validate(); err != nil {
		return refuse(http.StatusBadRequest, "%v", err)
	}
	quotas[kind] = doc
	return nil
}

func compactionStatus(_ *request, _ *admin.Topic, s pulsar.Stats) (any, error) {
	return object{"status": cmp.Or(s.Compaction.State, "NOT_RUN"), "lastError": s.Compaction.Error}, nil
}

package admin

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

var (
	// A prefix tenant was created without authentication. Its topics are in the default tenant.
	prefixTenants = catalog.Register(catalog.Kind[Tenant]{
		Name: "pulsar.tenant", Scope: catalog.ClusterScope, Since: feature.Pulsar, BytesMax: 4 << 10})
	namespaces = catalog.Register(catalog.Kind[Policies]{Name: "pulsar.namespace", Scope: catalog.ClusterScope,
		Since: feature.Pulsar, CountMax: 10_000, BytesMax: 4 << 10, Validate: (*Policies).validate})
	topicObjects = catalog.Register(catalog.Kind[topicObject]{Name: "pulsar.topic", Scope: catalog.TopicScope,
		Since: feature.Pulsar, CountMax: 1, BytesMax: 4 << 10, Validate: (*topicObject).validate})
)

type topicObject struct {
	// Partitioned matters for a topic with one partition.
	Partitioned bool `json:"partitioned,omitempty"`
	// Foreign marks a topic that another protocol has created.
	Foreign bool `json:"foreign,omitempty"`
	// LongName is the local name of a topic that is stored under an abbreviation.
	LongName string `json:"long_name,omitempty"`
	Policies
}

// Policies belong to a namespace or a topic. Nil means not set. The JSON is a stored format, with Pulsar's names.
type Policies struct {
	Deduplicate      *bool             `json:"deduplicationEnabled,omitempty"`
	Retention        *Retention        `json:"retention_policies,omitempty"`
	AutoCreation     *AutoCreation     `json:"autoTopicCreationOverride,omitempty"`
	Compatibility    *string           `json:"schema_compatibility_strategy,omitempty"`
	SchemaRequired   *bool             `json:"schema_validation_enforced,omitempty"`
	SchemaAutoUpdate *bool             `json:"is_allow_auto_update_schema,omitempty"`
	Properties       map[string]string `json:"properties,omitempty"`
	BacklogPolicies
}

// Retention limits the acknowledged messages of a partition. -1 means no limit.
type Retention struct {
	Minutes int32 `json:"retentionTimeInMinutes"`
	MB      int64 `json:"retentionSizeInMB"`
}

// AutoCreation says whether and how a topic is created on first use.
type AutoCreation struct {
	Allow      bool   `json:"allowAutoTopicCreation"`
	Type       string `json:"topicType,omitempty"`
	Partitions int32  `json:"defaultNumPartitions,omitempty"`
}

// Validate accepts nil.
func (r *Retention) Validate() error {
	if r != nil && (r.Minutes < -1 || r.MB < -1 || (r.Minutes == 0) != (r.MB == 0)) {
		return errors.New("retention time and size must both be 0, or each be positive or -1")
	}
	return nil
}

func (p *Policies) validate() error {
	if a := p.AutoCreation; a != nil && a.Allow &&
		!(a.Type == "partitioned" && a.Partitions > 0 || a.Type == "non-partitioned" && a.Partitions == 0) {
		return errors.New("topicType must be non-partitioned, or partitioned with a positive defaultNumPartitions")
	}
	if c := p.Compatibility; c != nil && strategies[*c] == "" {
		return fmt.Errorf("unknown schema compatibility strategy %.40q", *c)
	}
	return cmp.Or(p.Retention.Validate(), p.BacklogPolicies.validate(), p.checkQuotasWithin(p.Retention))
}

// inherit fills in what a topic does not set.
func (p Policies) inherit(namespace Policies) Policies {
	p.Deduplicate = cmp.Or(p.Deduplicate, namespace.Deduplicate)
	p.Retention = cmp.Or(p.Retention, namespace.Retention)
	p.Compatibility = cmp.Or(p.Compatibility, namespace.Compatibility)
	p.SchemaRequired = cmp.Or(p.SchemaRequired, namespace.SchemaRequired)
	p.SchemaAutoUpdate = cmp.Or(p.SchemaAutoUpdate, namespace.SchemaAutoUpdate)
	p.BacklogPolicies = p.BacklogPolicies.inherit(namespace.BacklogPolicies)
	return p
}

// WithDefaults fills in what applies to a topic with the given settings where no policy is set.
func (p Policies) WithDefaults(settings []api.TopicSetting) Policies {
	limit := func(key string, unit int64) int64 {
		for _, s := range settings {
			if n, err := strconv.ParseInt(s.Value, 10, 64); s.Key == key && err == nil && n >= 0 {
				return n/unit + min(n%unit, 1)
			}
		}
		return -1
	}
	retention := Retention{int32(min(limit("retention.ms", 60_000), math.MaxInt32)), limit("retention.bytes", 1<<20)}
	return p.inherit(Policies{Deduplicate: new(false), Retention: &retention, Compatibility: new(defaultStrategy),
		BacklogPolicies: backlogDefaults()})
}

// settings returns the changes to a topic's settings that put r in force. r may be nil.
func (r *Retention) settings() (set map[string]string, unset []string) {
	if r == nil {
		return nil, []string{"retention.ms", "retention.bytes"}
	}
	scale := func(n, unit int64) string {
		if n < 0 || n > math.MaxInt64/unit {
			return "-1"
		}
		return strconv.FormatInt(max(n*unit, 1), 10)
	}
	return map[string]string{"retention.ms": scale(int64(r.Minutes), 60_000), "retention.bytes": scale(r.MB, 1<<20)}, nil
}

func valueOr[T any](p *T, fallback T) T { return *cmp.Or(p, &fallback) }

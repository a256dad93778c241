package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The types of backlog quotas.
const (
	QuotaBySize = "destination_storage"
	QuotaByAge  = "message_age"
)

// BacklogPolicies are the part of Policies that needs feature.PulsarPolicies. Nil means not set, and 0 means off.
type BacklogPolicies struct {
	TTLSeconds                *int32                  `json:"message_ttl_in_seconds,omitempty"`
	SubscriptionExpiryMinutes *int32                  `json:"subscription_expiration_time_minutes,omitempty"`
	Quotas                    map[string]BacklogQuota `json:"backlog_quota_map,omitempty"` // by type
	CompactionBytes           *int64                  `json:"compaction_threshold,omitempty"`

	// These tune parts of Pulsar that Flotilla does not have. They are only stored.
	Persistence     *Persistence `json:"persistence,omitempty"`
	SnapshotSeconds *int32       `json:"deduplicationSnapshotIntervalSeconds,omitempty"`
}

// BacklogQuota has both limits, of which its type selects one. A negative size, and an age below 1, are no limits.
type BacklogQuota struct {
	Bytes   int64              `json:"limitSize"`
	Seconds int32              `json:"limitTime"`
	Action  pulsar.QuotaAction `json:"policy"`
}

// UnmarshalJSON also accepts "limit", the former name of the size. A missing size is no limit, since 0 would evict all.
func (q *BacklogQuota) UnmarshalJSON(data []byte) error {
	type fields BacklogQuota
	doc := struct {
		fields
		Limit int64 `json:"limit"`
	}{fields{Bytes: -1}, -1}
	if err := json.Unmarshal(data, &doc); err != nil {
		return err
	}
	*q = BacklogQuota(doc.fields)
	if q.Bytes < 0 && doc.Limit >= 0 {
		q.Bytes = doc.Limit
	}
	return nil
}

// Persistence configures BookKeeper.
type Persistence struct {
	Ensemble       int32   `json:"bookkeeperEnsemble"`
	WriteQuorum    int32   `json:"bookkeeperWriteQuorum"`
	AckQuorum      int32   `json:"bookkeeperAckQuorum"`
	MarkDeleteRate float64 `json:"managedLedgerMaxMarkDeleteRate"`
	StorageClass   string  `json:"managedLedgerStorageClassName,omitempty"`
}

// Validate accepts nil.
func (p *Persistence) Validate() error {
	if p != nil && (p.Ensemble < p.WriteQuorum || p.WriteQuorum < p.AckQuorum || p.AckQuorum < 1) {
		return errors.New("the ensemble, the write quorum and the ack quorum must be positive, and must not ascend")
	}
	return nil
}

// CheckQuotaType returns an error unless kind is QuotaBySize or QuotaByAge.
func CheckQuotaType(kind string) error {
	if kind != QuotaBySize && kind != QuotaByAge {
		return fmt.Errorf("unknown backlog quota type %.40q", kind)
	}
	return nil
}

// Validate checks the quota's action.
func (q BacklogQuota) Validate() error {
	if !q.Action.Blocks() && q.Action != pulsar.EvictBacklog {
		return fmt.Errorf("unknown backlog quota policy %.40q", q.Action)
	}
	return nil
}

func (p *BacklogPolicies) validate() error {
	for kind, q := range p.Quotas {
		if err := cmp.Or(CheckQuotaType(kind), q.Validate()); err != nil {
			return err
		}
	}
	lowest := min(valueOr(p.TTLSeconds, 0), valueOr(p.SubscriptionExpiryMinutes, 0), valueOr(p.SnapshotSeconds, 0))
	if lowest < 0 || valueOr(p.CompactionBytes, 0) < 0 {
		return errors.New("a time or a threshold cannot be negative")
	}
	return p.Persistence.Validate()
}

// checkQuotasWithin has Pulsar's rule that a quota is below the retention. r may be nil.
func (p *BacklogPolicies) checkQuotasWithin(r *Retention) error {
	if r == nil {
		return nil
	}
	mb, minutes := p.Quotas[QuotaBySize].Bytes>>20, p.Quotas[QuotaByAge].Seconds/60
	if r.MB > 0 && mb >= r.MB || r.Minutes > 0 && minutes >= r.Minutes {
		return errors.New("a backlog quota must be lower than the retention")
	}
	return nil
}

func (p BacklogPolicies) inherit(namespace BacklogPolicies) BacklogPolicies {
	p.TTLSeconds = cmp.Or(p.TTLSeconds, namespace.TTLSeconds)
	p.SubscriptionExpiryMinutes = cmp.Or(p.SubscriptionExpiryMinutes, namespace.SubscriptionExpiryMinutes)
	p.CompactionBytes = cmp.Or(p.CompactionBytes, namespace.CompactionBytes)
	p.Persistence = cmp.Or(p.Persistence, namespace.Persistence)
	p.SnapshotSeconds = cmp.Or(p.SnapshotSeconds, namespace.SnapshotSeconds)
	if len(namespace.Quotas) > 0 {
		own := p.Quotas
		p.Quotas = maps.Clone(namespace.Quotas)
		maps.Copy(p.Quotas, own)
	}
	return p
}

// backlogDefaults are reported where no policy is set. The two that are only stored have Pulsar's values.
func backlogDefaults() BacklogPolicies {
	none := BacklogQuota{Bytes: -1, Seconds: -1, Action: pulsar.HoldProducers}
	return BacklogPolicies{TTLSeconds: new(int32(0)), SubscriptionExpiryMinutes: new(int32(0)),
		CompactionBytes: new(int64(0)), Quotas: map[string]BacklogQuota{QuotaBySize: none, QuotaByAge: none},
		Persistence:     &Persistence{Ensemble: 1, WriteQuorum: 1, AckQuorum: 1, MarkDeleteRate: 1},
		SnapshotSeconds: new(int32(120))}
}

func (p *BacklogPolicies) empty() bool {
	return cmp.Or(p.TTLSeconds, p.SubscriptionExpiryMinutes, p.SnapshotSeconds) == nil && p.CompactionBytes == nil &&
		p.Persistence == nil && len(p.Quotas) == 0
}

// checkPolicies refuses policies that some broker of the cluster would ignore.
func (s *Service) checkPolicies(p Policies) error {
	if p.empty() {
		return nil
	}
	return s.checkLevel("this policy")
}

func (s *Service) checkLevel(what string) error {
	level, err := s.host.Level(feature.PulsarPolicies, api.CodeLeaderNotAvailable)
	if err == nil && level < feature.PulsarPolicies {
		return api.Errorf(api.CodePolicyViolation, "%s needs feature level %d, and the cluster has %d: upgrade all brokers",
			what, feature.PulsarPolicies, level)
	}
	return err
}

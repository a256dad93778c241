package admin

import (
	"cmp"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Enforced caches the policies that the leaders of one topic enforce. The zero value is ready for use.
type Enforced struct {
	pulsar.Policies
	topicVersion, namespaceVersion uint64
}

// Update brings the policies up to date. topic is the stored name. After an error, no policy is in force.
func (e *Enforced) Update(all catalog.Catalog, topic string) error {
	key, local := tenancy.Split(topic)
	n, found := nameOf(local)
	if !found {
		return nil
	}
	ofTopic, ofCluster := all.Of(catalog.Topic(topic)), all.Of(catalog.Cluster())
	namespace := scope{key: key, prefix: n.Tenant}.object(n.Namespace)
	if topicObjects.Version(ofTopic, "") == e.topicVersion &&
		namespaces.Version(ofCluster, namespace) == e.namespaceVersion {
		return nil
	}
	own, err := topicObjects.Get(ofTopic, "")
	inherited, err2 := namespaces.Get(ofCluster, namespace)
	if err := cmp.Or(err, err2); err != nil {
		*e = Enforced{}
		return err
	}
	*e = Enforced{applied(own, inherited.Value).enforced(), own.Version, inherited.Version}
	if n.NonPersistent { // a topic of another protocol keeps its records, whatever its name
		e.Policies = pulsar.Policies{NonPersistent: own.Version != 0 && !own.Value.Foreign}
	}
	return nil
}

// applied adds the policies of a namespace to those of a topic. A topic of another protocol inherits none that decide
// how long its records stay.
func applied(own catalog.Entry[topicObject], namespace Policies) Policies {
	if own.Version == 0 || own.Value.Foreign {
		namespace.Retention, namespace.CompactionBytes = nil, nil
	}
	return own.Value.inherit(namespace)
}

func (p Policies) enforced() pulsar.Policies {
	const minutesMax = 100 * 365 * 24 * 60 // so that the duration does not overflow
	out := pulsar.Policies{
		TTL:                time.Duration(valueOr(p.TTLSeconds, 0)) * time.Second,
		SubscriptionExpiry: time.Duration(min(valueOr(p.SubscriptionExpiryMinutes, 0), minutesMax)) * time.Minute,
		CompactionBytes:    valueOr(p.CompactionBytes, 0),
	}
	if q, ok := p.Quotas[QuotaBySize]; ok && q.Bytes >= 0 {
		out.BacklogBytes = pulsar.Quota[int64]{Limit: q.Bytes, Action: q.Action}
	}
	if q := p.Quotas[QuotaByAge]; q.Seconds > 0 {
		out.BacklogAge = pulsar.Quota[time.Duration]{Limit: time.Duration(q.Seconds) * time.Second, Action: q.Action}
	}
	return out
}

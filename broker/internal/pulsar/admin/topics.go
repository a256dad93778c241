package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// batchBytes is the default of Service.BatchBytes. It leaves room to unpack Pulsar's largest batch, of 5 MiB.
const batchBytes = 8 << 20

// nonPersistentSegmentBytes is small, because deleted records stay on the disk until their segment is full.
const nonPersistentSegmentBytes = 16 << 20

// Topic is a topic, or one of its partitions, as one caller has found it.
type Topic struct {
	api.TopicPartition // for the caller's broker; partition 0 if Name has none
	Name               Name
	Partitions         int // 0: not partitioned
	Leader             api.BrokerID
	Deduplicate        bool
	Ledger             pulsar.Ledger
	// Own are the topic's policies, and Applied adds those of its namespace.
	Own, Applied Policies

	ns       *Namespace
	id       [16]byte
	version  uint64 // of the topicObject
	foreign  bool   // see topicObject
	longName string // see topicObject
}

// Resolve finds a topic. With create, it creates a missing one if the namespace allows that.
func (s *Service) Resolve(ctx context.Context, b api.Broker, n Name, create bool) (Topic, error) {
	ns, err := s.Namespace(ctx, b, n.Tenant, n.Namespace)
	if err != nil {
		return Topic{}, err
	}
	t, err := ns.find(n)
	if !Missing(err) {
		return t, err
	}
	auto := ns.autoCreation()
	if create && auto.Allow && n.Partition < auto.Partitions {
		err := ns.CreateTopic(ctx, n.At(-1), auto.Partitions, nil)
		if err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
			return Topic{}, err
		}
	}
	if err := b.AwaitCurrent(ctx); err != nil {
		return Topic{}, err
	}
	t, err = ns.find(n)
	if Missing(err) && create && auto.Allow && n.Partition >= 0 {
		if _, err := ns.find(n.At(-1)); Missing(err) {
			return t, api.Errorf(api.CodeInvalidRequest, "%s cannot be created without its partitioned topic", n)
		}
	}
	return t, err
}

// DeduplicationCache holds a result of DeduplicatesNow until the policies change. The zero value is ready for use.
type DeduplicationCache struct {
	topicVersion, namespaceVersion uint64
	on                             bool
}

// DeduplicatesNow is like Deduplicate, but follows the changes of policies that this broker has learned of since.
func (t *Topic) DeduplicatesNow(last *DeduplicationCache) bool {
	if t.Name.NonPersistent {
		return false
	}
	ofTopic, ofCluster, namespace := t.ns.objectsOf(t.Name), t.ns.service.clusterObjects(), t.ns.object(t.ns.name)
	if topicObjects.Version(ofTopic, "") == last.topicVersion &&
		namespaces.Version(ofCluster, namespace) == last.namespaceVersion {
		return last.on
	}
	own, err := topicObjects.Get(ofTopic, "")
	inherited, err2 := namespaces.Get(ofCluster, namespace)
	if err != nil || err2 != nil {
		return t.Deduplicate
	}
	*last = DeduplicationCache{own.Version, inherited.Version,
		valueOr(own.Value.inherit(inherited.Value).Deduplicate, false)}
	return last.on
}

func (ns *Namespace) find(n Name) (Topic, error) {
	tp := api.TopicPartition{Topic: ns.visited.Qualify(ns.topic(n)), Partition: max(n.Partition, 0)}
	found := ns.broker.Metadata([]string{tp.Topic}).Topics
	if len(found) != 1 || found[0].Denied {
		return Topic{}, api.Errorf(api.CodeTopicNotAuthorized, "this user may not describe topic %q", tp.Topic)
	}
	partitions := found[0].Partitions
	e, err := ns.topicObject(n)
	t := Topic{TopicPartition: tp, Name: n, Own: e.Value.Policies, Applied: applied(e, ns.Policies),
		ns: ns, id: found[0].ID, version: e.Version, foreign: e.Version == 0 || e.Value.Foreign,
		longName: e.Value.LongName}
	if n.NonPersistent {
		t.Applied.Deduplicate = nil
	}
	if e.Value.Partitioned || len(partitions) > 1 {
		t.Partitions = len(partitions)
	}
	if len(partitions) == 0 || int(n.Partition) >= t.Partitions {
		return Topic{}, notFound("Topic %s not found", n)
	}
	t.Ledger = pulsar.LedgerOf(found[0].Incarnation)
	t.Leader, t.Deduplicate = partitions[tp.Partition].Leader, valueOr(t.Applied.Deduplicate, false)
	return t, err
}

// Domains selects the topics of a listing.
type Domains struct{ Persistent, NonPersistent bool }

// Has reports whether a topic is selected.
func (d Domains) Has(n Name) bool {
	return n.NonPersistent && d.NonPersistent || !n.NonPersistent && d.Persistent
}

// Topics returns the full names of a namespace's non-partitioned topics and partitions.
func (s *Service) Topics(ctx context.Context, b api.Broker, tenant, namespace string, d Domains) ([]string, error) {
	ns, err := s.Namespace(ctx, b, tenant, namespace)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, t := range ns.Topics(d) {
		for _, part := range t.Parts() {
			names = append(names, part.Name.String())
		}
	}
	return names, nil
}

// CreateTopic creates a topic, which is not partitioned if partitions is 0. CodeTopicAlreadyExists.
func (ns *Namespace) CreateTopic(ctx context.Context, n Name, partitions int32, properties map[string]string) error {
	return ns.createTopic(ctx, n, partitions, properties, false)
}

func (ns *Namespace) createTopic(
	ctx context.Context, n Name, partitions int32, properties map[string]string, validateOnly bool,
) error {
	if n.Partition >= 0 {
		return api.Errorf(api.CodeInvalidTopic, "a topic's name cannot end in %sN", partitionSuffix)
	}
	settings := map[string]string{"max.message.bytes": strconv.Itoa(ns.service.BatchBytes)}
	retention, _ := ns.Policies.Retention.settings()
	if !n.NonPersistent {
		maps.Copy(settings, retention)
	} else if err := ns.service.checkLevel("a non-persistent topic"); err != nil {
		return err
	} else {
		settings["segment.bytes"] = strconv.Itoa(nonPersistentSegmentBytes)
	}
	object := topicObject{Partitioned: partitions > 0, LongName: ns.longName(n)}
	object.Properties = properties
	if object.LongName != "" {
		level, err := ns.service.host.Level(feature.PulsarCreation, api.CodeControllerNotAvailable)
		if err != nil {
			return err
		}
		if level < feature.PulsarCreation {
			return api.Errorf(api.CodeInvalidTopic, "a name of this length needs feature level %d: upgrade all brokers",
				feature.PulsarCreation)
		}
	}
	_, err := ns.broker.CreateTopic(ctx, api.CreateTopicRequest{
		Name: ns.visited.Qualify(ns.topic(n)), Partitions: max(partitions, 1), Settings: settings, AllowCollision: true,
		Objects: []api.ObjectWrite{topicObjects.Put("", object)}, ValidateOnly: validateOnly,
	})
	return err
}

// Partitioned reports whether t stands for all partitions of a partitioned topic.
func (t *Topic) Partitioned() bool { return t.Partitions > 0 && t.Name.Partition < 0 }

// Part is a partition, or a non-partitioned topic.
type Part struct {
	api.TopicPartition
	Name Name
}

// Parts returns the partitions that t stands for.
func (t *Topic) Parts() []Part {
	if !t.Partitioned() {
		return []Part{{t.TopicPartition, t.Name}}
	}
	parts := make([]Part, t.Partitions)
	for i := range int32(t.Partitions) {
		parts[i] = Part{api.TopicPartition{Topic: t.Topic, Partition: i}, t.Name.At(i)}
	}
	return parts
}

// SetPolicies replaces the topic's own policies.
func (t *Topic) SetPolicies(ctx context.Context, p Policies) error {
	if err := t.ns.service.checkPolicies(p); err != nil {
		return err
	}
	object := topicObject{Partitioned: t.Partitions > 0, Foreign: t.foreign, LongName: t.longName, Policies: p}
	req := api.AlterTopicRequest{Name: t.Topic, Objects: []api.ObjectWrite{topicObjects.Put("", object).If(t.version)}}
	if p.Retention != t.Own.Retention {
		if !t.foreign {
			p = p.inherit(t.ns.Policies)
		}
		req.Set, req.Unset = p.Retention.settings()
	}
	_, err := t.ns.broker.AlterTopic(ctx, req)
	return err
}

// Delete deletes the topic, and then its schemas. They stay if the registry refuses that, or after a crash in between.
func (t *Topic) Delete(ctx context.Context) error {
	if err := t.ns.broker.DeleteTopic(ctx, api.DeleteTopicRequest{Name: t.Topic, ID: t.id}); err != nil {
		return err
	}
	twin := t.Name
	twin.NonPersistent = !twin.NonPersistent
	if slices.Contains(t.ns.AllNames(), twin.At(-1)) { // the two share their schemas
		return nil
	}
	if _, err := t.subject().Delete(ctx, true); err != ErrNoSchema && schemas.CodeOf(err) == 0 {
		return err
	}
	return nil
}

package pulsarhttp

import (
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

var (
	errPartition   = refuse(http.StatusPreconditionFailed, "this operation needs a whole topic, not a partition")
	errPartitioned = refuse(http.StatusMethodNotAllowed, "the topic is partitioned: name one of its partitions")
)

func listTopics(q *request) (any, error) {
	return q.admin.Topics(q.ctx, q.broker, q.tenant, q.PathValue("namespace"), q.domains())
}

// domains returns the topics that a listing asks for.
func (q *request) domains() admin.Domains {
	mode := q.URL.Query().Get("mode")
	if q.nonPersistent() || mode == "NON_PERSISTENT" {
		return admin.Domains{NonPersistent: true}
	}
	return admin.Domains{Persistent: true, NonPersistent: mode == "ALL"}
}

func listPartitioned(q *request, ns *admin.Namespace) (any, error) {
	names := []string{}
	for _, t := range ns.Topics(q.domains()) {
		if t.Partitioned() {
			names = append(names, t.Name.String())
		}
	}
	return names, nil
}

type topicMetadata struct {
	Partitions int32             `json:"partitions"`
	Properties map[string]string `json:"properties,omitempty"`
	Deleted    bool              `json:"deleted"`
}

func metadataOf(t *admin.Topic) topicMetadata {
	if !t.Partitioned() {
		return topicMetadata{}
	}
	return topicMetadata{Partitions: int32(t.Partitions), Properties: t.Own.Properties}
}

func createTopic(q *request, ns *admin.Namespace) (any, error) {
	var m topicMetadata
	if err := q.decode(&m.Properties); err != nil {
		return nil, err
	}
	return nil, q.create(ns, m)
}

func createPartitioned(q *request, ns *admin.Namespace) (any, error) {
	var m topicMetadata
	if err := q.decode(&m.Partitions); err != nil && q.decode(&m) != nil {
		return nil, err
	}
	if m.Partitions < 1 {
		return nil, refuse(http.StatusNotAcceptable, "the number of partitions must be at least 1")
	}
	return nil, q.create(ns, m)
}

func (q *request) create(ns *admin.Namespace, m topicMetadata) error {
	n, err := q.name()
	if err != nil {
		return err
	}
	return ns.CreateTopic(q.ctx, n, m.Partitions, m.Properties)
}

func getPartitions(q *request) (any, error) {
	n, err := q.name()
	if err != nil {
		return nil, err
	}
	t, err := q.admin.ResolvePartitions(q.ctx, q.broker, n, q.flag("checkAllowAutoCreation") && !q.fromBrowser())
	if err != nil {
		return nil, err
	}
	return metadataOf(&t), nil
}

// addPartitions also gives the subscriptions to the new partitions. Repeating the request completes that step.
func addPartitions(q *request) (any, error) {
	t, err := q.topic(false)
	if admin.Missing(err) {
		return nil, refuse(http.StatusConflict, "%v", err)
	} else if err != nil {
		return nil, err
	}
	var total int32
	switch err := q.decode(&total); {
	case err != nil:
		return nil, err
	case !t.Partitioned():
		return nil, refuse(http.StatusConflict, "%s is not a partitioned topic", t.Name)
	case int(total) < t.Partitions:
		return nil, refuse(http.StatusUnprocessableEntity, "the topic has %d partitions, and cannot lose any", t.Partitions)
	}
	first, err := pulsar.Describe(q.ctx, q.broker, t.TopicPartition)
	if err == nil && int(total) > t.Partitions {
		_, err = q.broker.CreatePartitions(q.ctx, api.CreatePartitionsRequest{Name: t.Topic, Total: total})
	}
	if err != nil {
		return nil, err
	}
	t.Partitions = int(total)
	for _, s := range first.Subscriptions {
		if !s.Durable {
			continue
		}
		err := q.alterAll(t, pulsar.AlterRequest{Ref: pulsar.Ref{Subscription: s.Name}, Action: pulsar.Create,
			To: pulsar.Position{Entry: pulsar.Earliest}, Properties: s.Properties})
		if err != nil && api.CodeOf(err) != pulsar.CodeExists {
			return nil, err
		}
	}
	return nil, nil
}

func deleteTopic(q *request, t *admin.Topic) (any, error) {
	if t.Partitioned() {
		return nil, refuse(http.StatusConflict, "%s is partitioned: delete it as a partitioned topic", t.Name)
	}
	return nil, q.delete(t)
}

func deletePartitioned(q *request, t *admin.Topic) (any, error) {
	if t.Partitions == 0 {
		return nil, refuse(http.StatusConflict, "%s is not a partitioned topic", t.Name)
	}
	return nil, q.delete(t)
}

func (q *request) delete(t *admin.Topic) error {
	if t.Name.Partition >= 0 {
		return errPartition
	}
	if !q.flag("force") {
		all, err := q.describe(t)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, inUse) {
			return refuse(http.StatusPreconditionFailed, "%s has active producers or consumers", t.Name)
		}
	}
	return t.Delete(q.ctx)
}

func inUse(s pulsar.Stats) bool {
	return len(s.Producers) > 0 ||
		slices.ContainsFunc(s.Subscriptions, func(s pulsar.SubscriptionStats) bool { return len(s.Consumers) > 0 })
}

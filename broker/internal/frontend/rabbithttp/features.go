package rabbithttp

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// featureFlag is one of RabbitMQ's feature flags. It is enabled from the feature level that brings its behaviour.
type featureFlag struct {
	name, description string
	since             feature.Level
}

// knownFlags has the flags that stand for something that clients can use. The others select RabbitMQ's internals.
var knownFlags = []featureFlag{
	{"implicit_default_bindings", "Each queue is bound to the default exchange by its name", feature.Routing},
	{"quorum_queue", "Queues of the type quorum", feature.Routing},
	{"stream_queue", "Queues of the type stream", feature.TopicQueues},
	{"user_limits", "Limits on the connections and channels of a user", feature.HostParameters},
	{"virtual_host_metadata", "Descriptions and tags of virtual hosts", feature.Routing},
}

func (q *request) level() feature.Level { return q.Broker.Metadata([]string{}).Level }

func featureFlags(q *request) ([]object, error) {
	level := q.level()
	return mqadmin.Map(knownFlags, func(f featureFlag) object {
		o := object{"name": f.name, "desc": f.description, "doc_url": "", "state": "enabled", "stability": "required",
			"provided_by": "rabbit"}
		if level < f.since {
			o["state"] = "disabled"
		}
		return o
	}), nil
}

// enableFeatureFlag changes nothing, because the feature level rises with an upgrade.
func enableFeatureFlag(q *request) (any, error) {
	i := slices.IndexFunc(knownFlags, func(f featureFlag) bool { return f.name == q.PathValue("name") })
	switch {
	case i < 0:
		return nil, badRequest("this feature flag is not supported")
	case q.level() < knownFlags[i].since:
		return nil, badRequest("this flag needs feature level %d: upgrade all brokers first", knownFlags[i].since)
	}
	return noContent, nil
}

func deprecatedFeature(name, description, phase string) object {
	return object{"name": name, "desc": description, "deprecation_phase": phase, "doc_url": "", "provided_by": "rabbit"}
}

func transientQueuesFeature() object {
	return deprecatedFeature("transient_nonexcl_queues", "Queues that are neither durable nor exclusive",
		"permitted_by_default")
}

// deprecatedFeatures lists the features that RabbitMQ has deprecated, with their state here.
func deprecatedFeatures(*request) ([]object, error) {
	return []object{
		deprecatedFeature("classic_queue_mirroring", "Policies with ha-mode", "removed"),
		deprecatedFeature("global_qos", "A prefetch limit for a whole channel", "permitted_by_default"),
		transientQueuesFeature(),
	}, nil
}

// usedDeprecatedFeatures looks only at queues, as RabbitMQ does.
func usedDeprecatedFeatures(q *request) ([]object, error) {
	list, err := q.Queues(q.ctx, mq.Scope{})
	if slices.ContainsFunc(list, func(s mq.QueueStatus) bool { return !s.Durable && !s.Exclusive }) {
		return []object{transientQueuesFeature()}, err
	}
	return nil, err
}

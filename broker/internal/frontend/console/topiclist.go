package console

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

// topicsOffered bounds the topics in a menu. The others are reached from the list of topics.
const topicsOffered = 1000

// topicsFrom returns up to n topics, in order from a name on.
func (q *request) topicsFrom(name string, n int) (out []api.TopicSummary, _ error) {
	b, ok := q.broker.(api.Broker)
	if !ok {
		all, err := q.broker.ListTopics(q.Context(), false)
		all = slices.DeleteFunc(all, func(t api.TopicSummary) bool { return t.Name < name })
		return all[:min(n, len(all))], err
	}
	for t, err := range listing.Topics(q.Context(), b, listing.Range{From: name}) {
		if err != nil {
			return nil, err
		}
		if out = append(out, t); len(out) == n {
			break
		}
	}
	return out, nil
}

// partitionsOf fails for a topic that is internal, or that the caller may not see.
func (q *request) partitionsOf(topic string) (int32, error) {
	found, err := q.topicsFrom(topic, 1)
	if err != nil {
		return 0, err
	}
	if len(found) == 0 || found[0].Name != topic {
		return 0, q.unlistedTopic(topic)
	}
	return found[0].Partitions, nil
}

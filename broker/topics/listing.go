package topics

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PageTopics returns a page of the topics that are not internal.
func (ts *Topics) PageTopics(r listing.Range) listing.Page[api.TopicSummary] {
	s := ts.route.Metadata.Latest()
	return listing.Fill(r, s.TopicsFrom(r.First()), func(_ string, t *metadata.Topic) (api.TopicSummary, bool) {
		return ts.summary(s, t), !t.Internal
	})
}

func (ts *Topics) summary(s *metadata.State, t *metadata.Topic) api.TopicSummary {
	return api.TopicSummary{
		Name: t.Name, Partitions: int32(len(t.Partitions)), ReplicationFactor: t.ReplicationFactor, Internal: t.Internal,
		Queue: s.TopicConfig(t, ts.route.ID).Queue.Enabled,
	}
}

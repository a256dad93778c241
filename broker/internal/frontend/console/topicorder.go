package console

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
)

var topicColumns = []listColumn{
	{Key: "name", Title: "Topic"},
	{Key: "in", Title: "In", Number: true},
	{Key: "out", Title: "Out", Number: true},
	{Key: "records", Title: "Records", Number: true, Wide: true},
	{Key: "size", Title: "Size", Number: true},
	{Key: "retention", Title: "Retention", Wide: true},
	{Key: "expires", Title: "Oldest expires", Wide: true},
	{Key: "partitions", Title: "Partitions", Number: true, Wide: true},
}

// topicTraffic has bytes per second, by topic.
type topicTraffic struct{ in, out map[string]int64 }

func trafficOfTopics(series []api.Series) topicTraffic {
	t := topicTraffic{map[string]int64{}, map[string]int64{}}
	for _, s := range series {
		switch s.Measure {
		case api.ProducedBytes:
			t.in[s.Name] += last(s.Points)
		case api.ConsumedBytes:
			t.out[s.Name] += last(s.Points)
		}
	}
	return t
}

// sortTopics takes topics in the order of their names. It measures them only if the order needs that.
func sortTopics(q *request, o *listOrder, topics []api.TopicSummary, traffic topicTraffic) []api.TopicSummary {
	var figures []int64
	switch o.Key {
	case "name":
		if o.Descending {
			slices.Reverse(topics)
		}
		return topics
	case "in":
		figures = figuresOf(topics, func(t api.TopicSummary) int64 { return traffic.in[t.Name] })
	case "out":
		figures = figuresOf(topics, func(t api.TopicSummary) int64 { return traffic.out[t.Name] })
	case "partitions":
		figures = figuresOf(topics, func(t api.TopicSummary) int64 { return int64(t.Partitions) })
	case "records":
		figures = figuresOf(q.extents(o, topics), func(e listing.Extent) int64 { return e.Records })
	case "size":
		figures = figuresOf(q.extents(o, topics), func(e listing.Extent) int64 { return e.Bytes })
	case "retention":
		figures = figuresOf(q.extents(o, topics), func(e listing.Extent) int64 { return e.RetentionMs })
	case "expires":
		figures = q.expiries(o, topics)
	}
	return sortedByFigures(*o, topics, figures)
}

// extents measures topics, and marks the order as incomplete if some of them cannot be measured.
func (q *request) extents(o *listOrder, topics []api.TopicSummary) []listing.Extent {
	names := mqadmin.Map(topics, func(t api.TopicSummary) string { return t.Name })
	extents := measureAll(q.Context(), names, listing.MeasuredMax, listing.UnknownExtent(),
		func(ctx context.Context, names []string) ([]listing.Extent, error) {
			return listing.Extents(ctx, whole(q.broker), names)
		})
	o.Incomplete = slices.ContainsFunc(extents, func(e listing.Extent) bool { return e.Records < 0 })
	return extents
}

// expiries returns when the oldest record of each topic expires, in Unix ms. It is -1 if there is no such time.
func (q *request) expiries(o *listOrder, topics []api.TopicSummary) []int64 {
	extents, figures := q.extents(o, topics), slices.Repeat([]int64{-1}, len(topics))
	ctx, cancel := context.WithTimeout(q.Context(), oldestTime)
	defer cancel()
	for i, e := range extents {
		if len(e.Starts) == 0 || e.RetentionMs < 0 || e.RetentionMs == listing.Forever {
			continue
		}
		written, ok := q.oldest.of(ctx, q.broker, topics[i].Name, e.ID, e.Starts)
		if !ok {
			o.Incomplete = true
			continue
		}
		figures[i] = max(min(written, longestMs)+min(e.RetentionMs, longestMs), 0)
	}
	return figures
}

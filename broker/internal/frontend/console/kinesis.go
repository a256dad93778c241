package console

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

// kinesisWait is how long a page waits for the rates and consumers of streams. It shows the shards without them.
const kinesisWait = 3 * time.Second

// kinesisView is the list of streams, or with Stream one of them.
type kinesisView struct {
	Pager
	Rows   []kinesisStreamRow
	Stream *kinesisStreamRow
	Shards []kinesisShardRow
	Charts []chart
	// Consumers are those that are registered for enhanced fan-out. NoConsumers says why there are none to show.
	Consumers   []string
	NoConsumers string
	Command     string
}

type kinesisStreamRow struct {
	Name, Mode, Retention string
	Updating              bool
	Open, Closed          int
	In, Out               int64 // bytes/s; -1: unknown
}

type kinesisShardRow struct {
	streams.ShardStatus
	Share string // of all hash keys
}

func kinesisStreamOf(s *streams.Stream, shards []streams.ShardStatus) kinesisStreamRow {
	row := kinesisStreamRow{Name: s.Name, Mode: streams.ModeOf(s), Retention: durationOf(s.Retention),
		Updating: s.Updating(), Open: len(s.Open()), In: -1, Out: -1}
	row.Closed = len(s.Shards) - row.Open
	if s.Retention < 0 {
		row.Retention = "unlimited"
	}
	for _, sh := range shards {
		if sh.BytesIn >= 0 {
			row.In, row.Out = max(row.In, 0)+sh.BytesIn, max(row.Out, 0)+max(sh.BytesOut, 0)
		}
	}
	return row
}

// hashKeyFraction returns the part of all hash keys that lies below a key.
func hashKeyFraction(k shard.Key) (fraction float64) {
	for i, b := range k {
		fraction += math.Ldexp(float64(b), -8*(i+1))
	}
	return fraction
}

func kinesisPage(q *request) (any, string, error) {
	if name := q.FormValue("stream"); name != "" {
		return kinesisStreamPage(q, name)
	}
	b := q.broker.(api.Broker)
	all, err := streams.List(q.Context(), b)
	if err != nil {
		return nil, "", err
	}
	v := &kinesisView{Command: command("topic", "shards", "STREAM")}
	all, v.Pager = choose(q, all, func(s *streams.Stream) string { return s.Name })
	v.Rows = make([]kinesisStreamRow, len(all))
	ctx, cancel := context.WithTimeout(q.Context(), kinesisWait)
	defer cancel()
	eachOf(ctx, len(all), func(ctx context.Context, i int) {
		v.Rows[i] = kinesisStreamOf(all[i], streams.Shards(ctx, b, all[i]))
	})
	return v, "", nil
}

func kinesisStreamPage(q *request, name string) (any, string, error) {
	b := q.broker.(api.Broker)
	s, err := streams.Lookup(q.Context(), b, name)
	if err != nil {
		return nil, name, err
	}
	series, err := b.History(q.Context(),
		api.HistoryRequest{Type: api.ResourceTopic, Name: name, Points: api.HistoryPoints})
	if err != nil {
		return nil, name, err
	}
	ctx, cancel := context.WithTimeout(q.Context(), kinesisWait)
	defer cancel()
	shards := streams.Shards(ctx, b, s)
	v := &kinesisView{Stream: new(kinesisStreamOf(s, shards)), Command: command("topic", "shards", name), Charts: []chart{
		q.chart("Written", history(series).sum(api.ProducedBytes, nil), inBytesPerSecond),
		q.chart("Read", history(series).sum(api.ConsumedBytes, nil), inBytesPerSecond),
	}}
	shards, v.Pager = choose(q, shards, func(sh streams.ShardStatus) string { return sh.ID.String() })
	for _, sh := range shards {
		share := hashKeyFraction(sh.Last) - hashKeyFraction(sh.First)
		v.Shards = append(v.Shards, kinesisShardRow{sh, fmt.Sprintf("%.1f%%", 100*share)})
	}
	v.Consumers, v.NoConsumers = kinesisConsumers(ctx, b, name)
	return v, name, nil
}

func kinesisConsumers(ctx context.Context, b api.Broker, stream string) (names []string, whyNone string) {
	if b.AuthorizedOperations(api.ResourceTopic, stream)&(1<<api.OpDescribeConfigs) == 0 {
		return nil, "Registered consumers are shown to users with DescribeConfigs on the topic."
	}
	list, err := readers.Of(ctx, b, readers.ListRequest{Topic: stream})
	if err != nil {
		return nil, "The consumers are unavailable: " + err.Error()
	}
	for _, r := range list.Readers {
		if r.Kind == readers.KinesisConsumer {
			names = append(names, r.Name)
		}
	}
	return names, "No consumer is registered for enhanced fan-out. Applications that call GetRecords do not register."
}

package console

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

type topicsView struct {
	Pager
	Order listOrder
	Rows  []topicRow
	// Internal and OfTenants count the topics that are listed only with WithInternal.
	Internal, OfTenants int
	WithInternal        bool
	Command             string
}

type topicRow struct {
	api.TopicSummary
	In, Out    int64 // bytes/s
	Records    int64 // an upper bound, because it counts offsets; -1: some leader does not answer
	Size       int64 // bytes
	Keeps      string
	Left       string // until the oldest record may go
	Leaderless int
	Tiers      *storage.Sizes
}

func topicsPage(q *request) (any, string, error) {
	all, err := q.broker.ListTopics(q.Context(), true)
	if err != nil {
		return nil, "", err
	}
	v := &topicsView{WithInternal: q.FormValue("internal") != "", Order: orderOf(q, topicColumns, "name"),
		Command: command("topic", "list")}
	ofTenant := func(t api.TopicSummary) bool { return tenancy.Of(t.Name) != tenancy.Default }
	for _, t := range all {
		if t.Internal {
			v.Internal++
		} else if ofTenant(t) {
			v.OfTenants++
		}
	}
	if v.WithInternal {
		v.Command += " --internal"
	} else {
		all = slices.DeleteFunc(all, func(t api.TopicSummary) bool { return t.Internal || ofTenant(t) })
	}
	series, err := q.broker.History(q.Context(), api.HistoryRequest{Type: api.ResourceTopic, Points: 1})
	if err != nil {
		return nil, "", err
	}
	traffic := trafficOfTopics(series)
	all = matching(q, all, func(t api.TopicSummary) string { return bothNames(t.Name) })
	all, v.Pager = pageOf(q, sortTopics(q, &v.Order, all, traffic))
	for _, t := range all {
		v.Rows = append(v.Rows,
			topicRow{TopicSummary: t, In: traffic.in[t.Name], Out: traffic.out[t.Name], Size: -1, Records: -1})
	}
	oldestCtx, cancel := context.WithTimeout(q.Context(), oldestTime) // for all rows together
	defer cancel()
	pulsarBacklogs := q.pulsarBacklogs()
	eachOf(q.Context(), len(v.Rows), func(ctx context.Context, i int) {
		row := &v.Rows[i]
		if d, err := q.broker.DescribeTopic(ctx, row.Name); err == nil { // else it was just deleted
			row.Records, row.Size, row.Leaderless = addUp(d.Partitions)
			row.Keeps, row.Left = keeps(d.Settings), q.left(oldestCtx, &d, pulsarBacklogs)
			row.Tiers = q.tiers(ctx, row.Name)
		}
	})
	return v, "", nil
}

// eachOf calls f for the numbers below n, a few at a time.
func eachOf(ctx context.Context, n int, f func(ctx context.Context, i int)) {
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(8)
	for i := range n {
		g.Go(func() error {
			f(ctx, i)
			return nil
		})
	}
	_ = g.Wait() // f has no errors
}

func addUp(partitions []api.PartitionDescription) (records, size int64, leaderless int) {
	for _, p := range partitions {
		if p.Leader == api.NoBroker {
			leaderless++
		}
		if p.SizeBytes < 0 || records < 0 {
			records, size = -1, -1
			continue
		}
		records += p.Gaps.Distance(p.LogStart, p.HighWatermark)
		size += p.SizeBytes
	}
	return records, size, leaderless
}

func setting(settings []api.TopicSetting, key string) string {
	for _, s := range settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

// keeps says for how long a topic keeps records.
func keeps(settings []api.TopicSetting) string {
	var parts []string
	policy := setting(settings, "cleanup.policy")
	if strings.Contains(policy, "compact") {
		parts = append(parts, "newest of each key")
	}
	if strings.Contains(policy, "delete") {
		if ms, err := strconv.ParseInt(setting(settings, "retention.ms"), 10, 64); err == nil && ms >= 0 {
			parts = append(parts, durationOf(time.Duration(min(ms, longestMs))*time.Millisecond))
		}
		if n, err := strconv.ParseInt(setting(settings, "retention.bytes"), 10, 64); err == nil && n >= 0 {
			parts = append(parts, bytesOf(n)+" a partition")
		}
	}
	if len(parts) == 0 {
		return "forever"
	}
	return strings.Join(parts, ", ")
}

// oldest remembers when the oldest records of partitions were written: it is asked for when one has become the oldest.
type oldest struct {
	mu   sync.Mutex
	when map[firstRecord]int64 // Unix ms
}

type firstRecord struct {
	topic     [16]byte
	partition int32
	offset    record.Offset
}

const (
	oldestMax = 20_000
	// oldestTime is how long a page may ask for oldest records. What is missing then comes with its next update.
	oldestTime = 300 * time.Millisecond
	// longestMs keeps the sum of two times within a Duration.
	longestMs = int64(1 << 62 / time.Millisecond)
)

// of returns when the oldest record of a topic was written. It fails if there are no starts.
func (o *oldest) of(ctx context.Context, b Broker, topic string, id [16]byte, starts []listing.Start) (int64, bool) {
	first := int64(math.MaxInt64)
	for _, start := range starts {
		ms, ok := o.find(ctx, b, topic, firstRecord{id, start.Partition, start.Offset})
		if !ok {
			return 0, false
		}
		first = min(first, ms)
	}
	return first, len(starts) > 0
}

func (o *oldest) find(ctx context.Context, b Broker, topic string, key firstRecord) (int64, bool) {
	o.mu.Lock()
	ms, ok := o.when[key]
	o.mu.Unlock()
	if ok || ctx.Err() != nil {
		return ms, ok
	}
	found, err := b.ListOffsetAnywhere(ctx, api.TopicPartition{Topic: topic, Partition: key.partition},
		api.Position{Kind: api.PositionTimestamp})
	if err != nil || found.Offset < 0 {
		return 0, false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.when == nil || len(o.when) >= oldestMax {
		o.when = map[firstRecord]int64{}
	}
	o.when[key] = found.Timestamp
	return found.Timestamp, true
}

// left says how long the oldest record of a topic stays at least; empty: that is not known, or it stays for ever.
func (q *request) left(ctx context.Context, d *api.TopicDescription, pulsarBacklogs func() map[string]bool) string {
	retention, err := strconv.ParseInt(setting(d.Settings, "retention.ms"), 10, 64)
	if err != nil || retention < 0 || !strings.Contains(setting(d.Settings, "cleanup.policy"), "delete") {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, oldestTime)
	defer cancel()
	var starts []listing.Start
	for _, p := range d.Partitions {
		if p.HighWatermark > p.Gaps.Pass(p.LogStart) {
			starts = append(starts, listing.Start{Partition: p.Partition, Offset: p.LogStart})
		}
	}
	first, ok := q.oldest.of(ctx, q.broker, d.Name, d.ID, starts)
	if !ok {
		return ""
	}
	left := time.Duration(min(retention, longestMs)+min(first-time.Now().UnixMilli(), longestMs)) * time.Millisecond
	queue := setting(d.Settings, "queue") == "true"
	switch {
	case left >= time.Minute && queue:
		return "in " + durationOf(left) + ", if acknowledged"
	case left >= time.Minute:
		return "in " + durationOf(left)
	case queue || pulsarBacklogs()[d.Name]:
		return "once acknowledged"
	}
	return "soon" // with all of its segment
}

// pulsarBacklogs returns a function that finds the topics whose retention waits for a Pulsar subscription. The
// function asks the brokers only once.
func (q *request) pulsarBacklogs() func() map[string]bool {
	return sync.OnceValue(func() map[string]bool {
		ctx, cancel := context.WithTimeout(q.Context(), readersWait)
		defer cancel()
		d, _ := readers.Find(ctx, whole(q.broker), readers.Filter{Kind: readers.PulsarSubscription})
		topics := map[string]bool{}
		for _, e := range d.Entries {
			topics[e.Topic] = topics[e.Topic] || e.Backlog > 0
		}
		return topics
	})
}

type topicView struct {
	api.TopicDescription
	Records, Size int64
	Tiers         *storage.Sizes
	Keeps, Left   string
	Charts        []chart
	Readers       readersView
	Producers     producersView
	Hot           []hotspots.Partition
	Shown         []api.PartitionDescription
	Pager
	Command string
}

var sources = map[api.ConfigSource]string{
	api.SourceDefault: "default", api.SourceStaticBroker: "broker's file", api.SourceDynamicDefault: "all brokers",
	api.SourceDynamicBroker: "one broker",
	api.SourceTopic:         "this topic",
}

// Source is where the value of a setting comes from.
func (v *topicView) Source(s api.TopicSetting) string { return sources[s.Source] }

func topicPage(q *request) (any, string, error) {
	name := q.topicParam("name")
	d, err := q.broker.DescribeTopic(q.Context(), name)
	if err != nil {
		return nil, name, err
	}
	v := &topicView{TopicDescription: d, Keeps: keeps(d.Settings), Left: q.left(q.Context(), &d, q.pulsarBacklogs()),
		Tiers: q.tiers(q.Context(), name), Command: command("topic", "describe", name)}
	v.Producers = producersOf(q, name)
	v.Records, v.Size, _ = addUp(d.Partitions)
	v.Hot = q.hotPartitions(name)
	v.Shown, v.Pager = choose(q, d.Partitions,
		func(p api.PartitionDescription) string { return strconv.Itoa(int(p.Partition)) })
	series, err := q.broker.History(q.Context(),
		api.HistoryRequest{Type: api.ResourceTopic, Name: name, Points: api.HistoryPoints})
	if err != nil {
		return nil, name, err
	}
	h := history(series)
	v.Charts = []chart{
		q.chart("Produced", h.sum(api.ProducedBytes, nil), inBytesPerSecond),
		q.chart("Records produced", h.sum(api.ProducedRecords, nil), inCountPerSecond),
		q.chart("Consumed", h.sum(api.ConsumedBytes, nil), inBytesPerSecond),
	}
	v.Readers = readersOf(q, name)
	return v, topicname.Shown(name), nil
}

package pulsarhttp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// describe returns the statistics of each of t.Parts.
func (q *request) describe(t *admin.Topic) (all []pulsar.Stats, _ error) {
	for _, part := range t.Parts() {
		s, err := pulsar.Describe(q.ctx, q.broker, part.TopicPartition)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

func onPartition(handle func(*request, *admin.Topic, pulsar.Stats) (any, error)) handler {
	return onTopic(func(q *request, t *admin.Topic) (any, error) {
		switch {
		case !t.Partitioned():
		case strings.HasSuffix(strings.ToLower(q.Pattern), "stats"):
			return nil, refuse(http.StatusNotFound, "%s is partitioned: use partitioned-stats", t.Name)
		case strings.HasSuffix(q.Pattern, "lastMessageId"), strings.HasSuffix(q.Pattern, "compaction"):
			return nil, refuse(http.StatusNotFound, "%v", errPartitioned)
		default:
			return nil, errPartitioned
		}
		s, err := pulsar.Describe(q.ctx, q.broker, t.TopicPartition)
		if err != nil {
			return nil, err
		}
		return handle(q, t, s)
	})
}

func stats(q *request, t *admin.Topic, s pulsar.Stats) (any, error) {
	d, err := q.broker.DescribeTopic(q.ctx, t.Topic)
	return topicStats(t, s, storageSize(&d, int(t.Partition))), err
}

func storageSize(d *api.TopicDescription, partition int) int64 {
	if partition >= len(d.Partitions) {
		return 0
	}
	return max(d.Partitions[partition].SizeBytes, 0)
}

func partitionedStats(q *request, t *admin.Topic) (any, error) {
	if !t.Partitioned() {
		return nil, refuse(http.StatusNotFound, "%s is not a partitioned topic", t.Name)
	}
	all, err := q.describe(t)
	d, err2 := q.broker.DescribeTopic(q.ctx, t.Topic)
	parts := object{}
	total := object{"metadata": metadataOf(t), "partitions": parts}
	for i, s := range all {
		one := topicStats(t, s, storageSize(&d, i))
		if add(total, one); q.URL.Query().Get("perPartition") != "false" {
			parts[t.Name.At(int32(i)).String()] = one
		}
	}
	return total, cmp.Or(err, err2)
}

// timestamp is a time in milliseconds. Partitions' timestamps do not add up.
type timestamp int64

// averageSize is the size of the messages that have a rate. Partitions add up their rates, and not their averages.
type averageSize struct{ bytesPerSecond, messagesPerSecond float64 }

// MarshalJSON implements json.Marshaler.
func (a averageSize) MarshalJSON() ([]byte, error) {
	if a.messagesPerSecond == 0 {
		return json.Marshal(0)
	}
	return json.Marshal(a.bytesPerSecond / a.messagesPerSecond)
}

// add sums the counters of a partition into total, and so those of the producers and consumers at the same place in
// their lists.
func add(total, part object) {
	for key, value := range part {
		switch v := value.(type) {
		case int64:
			sum, _ := total[key].(int64)
			total[key] = sum + v
		case float64:
			sum, _ := total[key].(float64)
			total[key] = sum + v
		case averageSize:
			sum, _ := total[key].(averageSize)
			total[key] = averageSize{sum.bytesPerSecond + v.bytesPerSecond, sum.messagesPerSecond + v.messagesPerSecond}
		case timestamp:
			latest, _ := total[key].(timestamp)
			total[key] = max(latest, v)
		case []object:
			list, _ := total[key].([]object)
			list = append([]object{}, list...)
			for i, item := range v {
				if i == len(list) {
					list = append(list, object{})
				}
				add(list[i], item)
			}
			total[key] = list
		case object:
			if total[key] == nil {
				total[key] = object{}
			}
			add(total[key].(object), v)
		default:
			total[key] = value
		}
	}
}

func topicStats(t *admin.Topic, s pulsar.Stats, size int64) object {
	var messages, bytes, backlog int64
	var out rate.Readings
	average := size / max(record.Distance(s.Start, s.End), 1)
	subscriptions, publishers := object{}, []object{}
	for _, sub := range s.Subscriptions {
		subscriptions[sub.Name] = subscriptionStats(&sub, average)
		out = out.Plus(sub.Rates)
		if messages, bytes = messages+sub.Messages, bytes+sub.Bytes; sub.Durable {
			backlog = max(backlog, sub.Backlog)
		}
	}
	for _, p := range s.Producers {
		publishers = append(publishers, withClient(p.Client,
			withRatesIn(p.Rates, object{"producerName": p.Name, "connectedSince": p.Since, "accessMode": p.AccessMode})))
	}
	deduplication := "Disabled"
	if t.Deduplicate {
		deduplication = "Enabled"
	}
	o := object{"msgInCounter": int64(s.End), "msgOutCounter": messages, "bytesOutCounter": bytes, "storageSize": size,
		"backlogSize": backlog * average, "publishers": publishers, "subscriptions": subscriptions,
		"replication": object{}, "deduplicationStatus": deduplication,
		"bytesInCounter": s.Inflow.Of(rate.PublishedBytes).Total}
	return withRatesIn(s.Inflow, withRatesOut(out, o))
}

func withRatesIn(r rate.Readings, o object) object {
	messages, bytes := r.Of(rate.Published).PerSecond, r.Of(rate.PublishedBytes).PerSecond
	o["msgRateIn"], o["msgThroughputIn"], o["averageMsgSize"] = messages, bytes, averageSize{bytes, messages}
	return o
}

func withRatesOut(r rate.Readings, o object) object {
	o["msgRateOut"], o["msgThroughputOut"] = r.Of(rate.Delivered).PerSecond, r.Of(rate.DeliveredBytes).PerSecond
	return o
}

// withConsumerRates adds the rates that subscriptions and consumers have in common.
func withConsumerRates(r rate.Readings, o object) object {
	o["msgRateRedeliver"], o["messageAckRate"] = r.Of(rate.Redelivered).PerSecond, r.Of(rate.Acknowledged).PerSecond
	return withRatesOut(r, o)
}

func subscriptionStats(s *pulsar.SubscriptionStats, averageBytes int64) object {
	consumers := []object{}
	for _, c := range s.Consumers {
		o := object{"consumerName": c.Name, "connectedSince": c.Since, "availablePermits": c.Permits,
			"blockedConsumerOnUnackedMsgs": c.Blocked}
		var ranges [][2]int32
		for _, r := range c.Ranges {
			ranges = append(ranges, [2]int32{r.Start, r.End})
			o["keyHashRangeArrays"] = ranges
		}
		consumers = append(consumers, withCounters(s.Type, c.Counters, withClient(c.Client, withConsumerRates(c.Rates, o))))
	}
	o := object{"type": s.Type.String(), "durable": s.Durable, "isDurable": s.Durable, "consumers": consumers,
		"msgBacklog": s.Backlog, "msgBacklogNoDelayed": s.Backlog - s.Delayed, "msgDelayed": s.Delayed,
		"backlogSize": s.Backlog * averageBytes, "nonContiguousDeletedMessagesRanges": int64(s.AckedRanges),
		"subscriptionProperties": orEmpty(s.Properties)}
	expired := s.Rates.Of(rate.Expired)
	o["msgRateExpired"], o["totalMsgExpired"] = expired.PerSecond, expired.Total
	if s.Untyped {
		o["type"] = "None"
	}
	if s.ActiveConsumer != "" {
		o["activeConsumerName"] = s.ActiveConsumer
	}
	return withCounters(s.Type, s.Counters, withConsumerRates(s.Rates, o))
}

func withClient(c pulsar.Client, o object) object {
	o["address"], o["clientVersion"], o["metadata"] = "/"+c.Address, c.Version, orEmpty(c.Metadata)
	return o
}

// withCounters reports unacknowledged messages only for the shared types, as Pulsar does.
func withCounters(kind pulsar.Type, c pulsar.Counters, o object) object {
	if kind != pulsar.Shared && kind != pulsar.KeyShared {
		c.Unacked = 0
	}
	o["msgOutCounter"], o["bytesOutCounter"], o["unackedMessages"] = c.Messages, c.Bytes, c.Unacked
	o["lastConsumedTimestamp"], o["lastAckedTimestamp"] = timestamp(c.LastConsumedMs), timestamp(c.LastAckedMs)
	return o
}

func position(t *admin.Topic, entry record.Offset) string {
	return fmt.Sprintf("%d:%d", t.Ledger, entry)
}

func internalStats(q *request, t *admin.Topic, s pulsar.Stats) (any, error) {
	d, err := q.broker.DescribeTopic(q.ctx, t.Topic)
	size, cursors := storageSize(&d, int(t.Partition)), object{}
	for _, sub := range s.Subscriptions {
		cursors[sub.Name] = object{"markDeletePosition": position(t, sub.MarkDelete),
			"readPosition": position(t, sub.ReadPosition), "totalNonContiguousDeletedMessagesRange": sub.AckedRanges}
	}
	entries := record.Distance(s.Start, s.End)
	return object{"entriesAddedCounter": record.Distance(0, s.End), "numberOfEntries": entries, "totalSize": size,
		"lastConfirmedEntry": position(t, s.Last.Entry), "cursors": cursors,
		"ledgers": []object{{"ledgerId": t.Ledger, "entries": entries, "size": size}}}, err
}

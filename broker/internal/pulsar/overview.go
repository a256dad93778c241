package pulsar

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// pollsAtOnce is how many partitions of a topic Subscriptions asks at the same time.
const pollsAtOnce = 8

// Polling describes partitions for lists that are refreshed often.
type Polling interface {
	// DescribeIfUsed is Operations.DescribePulsarTopic, but does no work for a partition that no Pulsar client uses.
	DescribeIfUsed(context.Context, api.TopicPartition) (Stats, error)
}

// OpPollPulsarTopic needs the same permission as OpDescribePulsarTopic.
var OpPollPulsarTopic = ops.Declare(Polling.DescribeIfUsed, &ops.Op{Name: "PollPulsarTopic",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg, Uncounted: true})

// Overview is a subscription, summed over the partitions of its topic.
type Overview struct {
	Name string
	// Type is empty if no consumer has attached since the partitions were loaded.
	Type                      string
	Durable                   bool
	Backlog, Unacked, Delayed int64
	Rates                     rate.Readings
	// Consumers has one entry for each name and address, sorted by both.
	Consumers []ConsumerOverview
}

// ConsumerOverview is a consumer, summed over the partitions that it is attached to.
type ConsumerOverview struct {
	Name, Address    string
	Permits, Unacked int64
	Blocked          bool
	Rates            rate.Readings
}

// Subscriptions lists the subscriptions of a topic with so many partitions, sorted by name. It fails if one partition
// does not answer, because a sum without that partition would be wrong.
func Subscriptions(ctx context.Context, b api.Broker, topic string, partitions int) ([]Overview, error) {
	stats := make([]Stats, partitions)
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(pollsAtOnce)
	for i := range stats {
		g.Go(func() (err error) {
			stats[i], err = ops.Invoke(ctx, b, OpPollPulsarTopic, Polling.DescribeIfUsed,
				api.TopicPartition{Topic: topic, Partition: int32(i)})
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	byName := map[string][]SubscriptionStats{}
	for _, partition := range stats {
		for _, s := range partition.Subscriptions {
			byName[s.Name] = append(byName[s.Name], s)
		}
	}
	var out []Overview
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, overviewOf(name, byName[name]))
	}
	return out, nil
}

func overviewOf(name string, partitions []SubscriptionStats) Overview {
	o := Overview{Name: name}
	consumers := map[[2]string]ConsumerOverview{}
	for _, s := range partitions {
		if !s.Untyped {
			o.Type = s.Type.String()
		}
		o.Durable = o.Durable || s.Durable
		o.Backlog += s.Backlog
		o.Unacked += s.Unacked
		o.Delayed += s.Delayed
		o.Rates = o.Rates.Plus(s.Rates)
		for _, c := range s.Consumers {
			key := [2]string{c.Name, c.Address}
			sum := consumers[key]
			consumers[key] = ConsumerOverview{Name: c.Name, Address: c.Address, Permits: sum.Permits + c.Permits,
				Unacked: sum.Unacked + c.Unacked, Blocked: sum.Blocked || c.Blocked, Rates: sum.Rates.Plus(c.Rates)}
		}
	}
	o.Consumers = slices.SortedFunc(maps.Values(consumers), func(a, b ConsumerOverview) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	})
	return o
}

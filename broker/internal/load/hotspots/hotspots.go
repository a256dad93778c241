// Package hotspots names the hot partitions of a topic and their hot keys, for front ends.
package hotspots

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const (
	// quietBytes is the rate per second below which an uneven load does not matter.
	quietBytes = 16 << 10
	// sampledMax is how many hot partitions of a topic are searched for keys.
	sampledMax = 3
	// sampleTimeout ends the sample of one topic.
	sampleTimeout = 3 * time.Second
)

// Operations is what the broker implements behind its interceptors.
type Operations interface {
	// DescribeLoad returns a topic's partitions in order, without keys.
	DescribeLoad(ctx context.Context, topic string) ([]Partition, error)
	// ListHotTopics returns the topics with the hottest partitions, the hottest first.
	ListHotTopics(context.Context, struct{}) ([]string, error)
}

// The entries of Operations. Hot keys are read with FetchAnywhere.
var (
	OpDescribeLoad = ops.Declare(Operations.DescribeLoad, &ops.Op{Name: "DescribeLoad",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
	OpListHotTopics = ops.Declare(Operations.ListHotTopics, &ops.Op{Name: "ListHotTopics",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Tenant: ops.NoTenants})
)

// Partition is the load of a partition.
type Partition struct {
	Partition         int32
	BytesIn, BytesOut int64 // per second; -1: the leader has not reported
	Hot               bool
	Keys              []Key
	// KeysError says why the keys of a hot partition could not be sampled.
	KeysError string
}

// Mark sets Hot in the partitions that receive more than limit, or more than twice the mean of the others.
func Mark(partitions []Partition, limit int64) {
	var total, known int64
	for _, p := range partitions {
		if p.BytesIn >= 0 {
			total, known = total+p.BytesIn, known+1
		}
	}
	for i, p := range partitions {
		uneven := p.BytesIn >= quietBytes && known > 1 && p.BytesIn > 2*(total-p.BytesIn)/(known-1)
		partitions[i].Hot = uneven || p.BytesIn > limit
	}
}

// Hottest returns the hot partitions, the hottest first.
func Hottest(partitions []Partition) []Partition {
	hot := slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { return !p.Hot })
	slices.SortStableFunc(hot, func(a, b Partition) int { return cmp.Compare(b.BytesIn, a.BytesIn) })
	return hot
}

// Describe returns the load of a topic for b's caller. The keys come from fetches under the caller's own tenant, ACLs
// and quotas, so nobody sees a key that they could not consume.
func Describe(ctx context.Context, b api.Broker, topic string) ([]Partition, error) {
	partitions, err := ops.Invoke(ctx, b, OpDescribeLoad, Operations.DescribeLoad, topic)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	hot := Hottest(partitions)
	for _, h := range hot[:min(len(hot), sampledMax)] {
		p := &partitions[h.Partition]
		p.Keys, err = SampleKeys(ctx, b, api.TopicPartition{Topic: topic, Partition: p.Partition}, p.BytesIn)
		if err != nil {
			p.KeysError = err.Error()
		}
	}
	return partitions, nil
}

// Topics returns the topics with the hottest partitions, if b's caller administers the cluster.
func Topics(ctx context.Context, b api.Broker) ([]string, error) {
	return ops.Invoke(ctx, b, OpListHotTopics, Operations.ListHotTopics, struct{}{})
}

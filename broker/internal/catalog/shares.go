package catalog

import (
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The catalog does not know who wrote an object, so a topic has a share in the place of a user.
const (
	topicBytesMax = totalBytesMax / 16
	// A tenant may have tenantFactor times what stays free. The margin is for writes that are proposed at the same time.
	tenantFactor = 3
)

// PoolName names the catalog in warnings and metrics.
const PoolName = "catalog"

// ErrShare is the cause of the errors that CheckTopic returns beyond a share. Deleting objects makes room.
var ErrShare = errors.New("share of the catalog")

// Usage returns the bytes of all objects, and their limit.
func (c Catalog) Usage() pool.Usage {
	return pool.Usage{Name: PoolName, Used: int64(c.bytes), Limit: totalBytesMax}
}

// CheckTopic validates the writes of a topic's objects before they are proposed, and keeps the topic and its tenant to
// their shares. It returns the errors of Check, and CodePolicyViolation beyond a share.
func (c Catalog) CheckTopic(level feature.Level, topic string, writes []Write) error {
	if err := Check(level, TopicScope, writes); err != nil || len(writes) == 0 {
		return err
	}
	owner := Topic(topic)
	before := c.Of(owner)
	after := slices.Clone(before)
	for _, w := range writes {
		after = after.put(Object{Owner: owner, Kind: w.Kind, Name: w.Name, Value: w.Value})
	}
	growth := after.size() - before.size()
	switch {
	case growth <= 0:
		return nil
	case after.size() > topicBytesMax:
		return api.Errorf(api.CodePolicyViolation, "topic %q has used up its %w, which is %d MiB", topic, ErrShare,
			topicBytesMax>>20)
	case tenantBytesOf(c).At(tenancy.Of(topic))+growth > tenantFactor*(totalBytesMax-c.bytes-growth):
		return api.Errorf(api.CodePolicyViolation, "topic %q: the tenant has used up its %w", topic, ErrShare)
	}
	return nil
}

// count records that the objects of an owner have grown or shrunk.
func (c *Catalog) count(owner Owner, growth int) {
	c.bytes += growth
	k, sizes := tenancy.Of(owner.Name), tenantBytesOf(*c)
	if sum := sizes.At(k) + growth; sum == 0 {
		c.tenantBytes = hidden(sizes.Delete(k))
	} else if growth != 0 {
		c.tenantBytes = hidden(sizes.Set(k, sum))
	}
}

package catalog

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The catalog does not know who wrote an object, so a topic has a share in the place of a user.
const (
	topicBytesMax = totalBytesMax / 16
	// A tenant may have tenantFactor times what stays free. The margin is for writes that are proposed at the same time.
	tenantFactor = 3
)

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
		return api.Errorf(api.CodePolicyViolation, "topic %q: its catalog objects may have %d MiB", topic, topicBytesMax>>20)
	case c.tenantBytes.At(tenancy.Of(topic))+growth > tenantFactor*(totalBytesMax-c.bytes-growth):
		return api.Errorf(api.CodePolicyViolation, "topic %q: the tenant has used up its share of the catalog", topic)
	}
	return nil
}

// count records that the objects of an owner have grown or shrunk.
func (c *Catalog) count(owner Owner, growth int) {
	c.bytes += growth
	k := tenancy.Of(owner.Name)
	if sum := c.tenantBytes.At(k) + growth; sum == 0 {
		c.tenantBytes = c.tenantBytes.Delete(k)
	} else if growth != 0 {
		c.tenantBytes = c.tenantBytes.Set(k, sum)
	}
}

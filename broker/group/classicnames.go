package group

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// classicCodec reads and writes the subscriptions and assignments of a classic group. Members exchange these bytes, so
// they hold unprefixed topic names. The coordinator works with stored names.
type classicCodec struct{ tenant tenancy.Key }

func codecOf(group string) classicCodec { return classicCodec{tenancy.Of(group)} }

func (c classicCodec) decodeSubscription(strategy string, b []byte) (assign.Member, error) {
	m, err := assign.DecodeSubscription(strategy, b)
	return c.member(m, c.tenant.Qualify), err
}

func (c classicCodec) encodeSubscription(strategy string, m assign.Member) []byte {
	return assign.EncodeSubscription(strategy, c.member(m, tenancy.Local))
}

func (c classicCodec) decodeAssignment(b []byte) ([]api.TopicPartition, error) {
	tps, err := assign.DecodeAssignment(b)
	return c.partitions(tps, c.tenant.Qualify), err
}

func (c classicCodec) encodeAssignment(tps []api.TopicPartition) []byte {
	return assign.EncodeAssignment(c.partitions(tps, tenancy.Local))
}

func (c classicCodec) topics(subscription []byte) ([]string, error) {
	m, err := c.decodeSubscription("", subscription)
	return m.Topics, err
}

func (c classicCodec) member(m assign.Member, rename func(string) string) assign.Member {
	if c.tenant != tenancy.Default {
		m.Topics, m.Owned = slices.Clone(m.Topics), c.partitions(m.Owned, rename)
		for i, topic := range m.Topics {
			m.Topics[i] = rename(topic)
		}
	}
	return m
}

func (c classicCodec) partitions(tps []api.TopicPartition, rename func(string) string) []api.TopicPartition {
	if c.tenant != tenancy.Default {
		tps = slices.Clone(tps)
		var from, to string // the partitions of a topic share one copy of its name, which may be very long
		for i := range tps {
			if tps[i].Topic != from {
				from, to = tps[i].Topic, rename(tps[i].Topic)
			}
			tps[i].Topic = to
		}
	}
	return tps
}

package group

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
)

// Forget removes committed offsets (KIP-496), also of a group with members: of such a group only those of topics that
// no member subscribes to, as the others are in use. Result.Subscribed has the topics that were left alone.
type Forget struct {
	Group   string
	Offsets []api.OffsetCommit // only the partitions count
}

func (*Forget) kind() eventKind   { return kindForget }
func (e *Forget) groupID() string { return e.Group }

func (s *step) forget(e *Forget) {
	if s.g.fresh {
		s.fail(api.CodeUnknownGroup, "no such group")
		return
	}
	inUse, ok := s.g.inUse()
	if !ok {
		s.fail(api.CodeGroupNotEmpty, "has non-consumer members, whose subscriptions are unknown: stop them first")
		return
	}
	told := map[string]bool{}
	for _, o := range e.Offsets {
		switch {
		case !inUse(o.Topic):
			s.g.dropOffset(o.TopicPartition)
		case !told[o.Topic]:
			told[o.Topic] = true
			s.res.Subscribed = append(s.res.Subscribed, o.Topic)
		}
	}
}

// inUse returns a function that says whether any member may subscribe to a topic. It looks at all protocols of the
// members, as the group may not have chosen one yet. A subscription that cannot be read counts as one to all topics.
// The second result is false if the members are no consumers.
func (g *group) inUse() (func(topic string) bool, bool) {
	if g.streams() {
		topics := g.inputTopics()
		return func(topic string) bool { return topics[topic] }, true
	}
	if len(g.members) > 0 && g.protocolType != assign.ProtocolType {
		return nil, false
	}
	topics := map[string]bool{}
	for _, m := range g.members {
		if g.newer {
			m.subscribes(topics)
			continue
		}
		for _, p := range m.protocols {
			list, err := codecOf(g.id).topics(p.Metadata)
			if err != nil {
				return func(string) bool { return true }, true
			}
			for _, t := range list {
				topics[t] = true
			}
		}
	}
	return func(topic string) bool { return topics[topic] }, true
}

// Forget removes committed offsets. It keeps those of topics that members subscribe to, and returns these topics.
// Errors: CodeUnknownGroup, CodeGroupNotEmpty.
func (c *Coordinator) Forget(
	ctx context.Context, group string, tps []api.TopicPartition,
) (subscribed []string, err error) {
	if err := checkGroupName(group); err != nil {
		return nil, err
	}
	ev := &Forget{Group: group, Offsets: make([]api.OffsetCommit, len(tps))}
	for i, tp := range tps {
		ev.Offsets[i] = api.OffsetCommit{TopicPartition: tp, Offset: -1, LeaderEpoch: -1}
	}
	if err := c.checkOffsets(group, ev.Offsets, true); err != nil {
		return nil, err
	}
	t, err := c.lead()
	if err != nil {
		return nil, err
	}
	if err := t.refuseShareOffsets(group); err != nil {
		return nil, err
	}
	res, err := t.propose(ctx, ev)
	if err != nil {
		return nil, err
	}
	if res.Err != nil {
		return nil, res.Err
	}
	return res.Subscribed, nil
}

package publish

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// A quorum queue has two priorities, but most never get a message with the high one. A queue with priorities cannot
// lock messages together with their batch, and reads its backlog twice. So the topic's setting is turned on only for
// the first such message. It then applies to all messages that have not been delivered.

const (
	prioritiesSetting = topicrules.AMQPPriorities
	// prioritiesTimeout bounds the wait for the setting. After a failure, no publisher waits for prioritiesPause.
	prioritiesTimeout, prioritiesPause = 2 * time.Second, 10 * time.Second
)

func isHighPriority(m *mq.Message, q *mq.Queue) bool {
	return q.Settings.TwoPriorities && m.QueuePriority() > mq.NormalPriorityMax
}

// enablePriorities prepares the queues in which a message has the high priority. The message is stored even if that
// fails, and the next such message tries again.
func (s *Service) enablePriorities(m *mq.Message, to []mq.Destination) {
	for _, d := range to {
		if !isHighPriority(m, d.Queue) || !s.lacksPriorities(d.Queue) || time.Now().UnixNano() < s.prioritiesAfter.Load() {
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, prioritiesTimeout)
		_, err := s.cfg.AlterTopic(ctx,
			api.AlterTopicRequest{Name: d.Queue.Topic, Set: map[string]string{prioritiesSetting: "true"}})
		cancel()
		if err != nil {
			s.prioritiesAfter.Store(time.Now().Add(prioritiesPause).UnixNano())
			s.cfg.Route.Logger.Warn("a quorum queue ignores priorities for now", "topic", d.Queue.Topic, "error", err)
		}
	}
}

// lacksPriorities returns false if an operator has decided on priorities, or chosen a setting that excludes them. A
// publisher also must not reorder a topic that is older than its queue, and so has consumers of other protocols.
func (s *Service) lacksPriorities(q *mq.Queue) bool {
	t := s.topicOf(addressOf(q))
	if t == nil || q.Origin != mq.OriginCreated || t.ReadOnly() {
		return false
	}
	if t.Settings[prioritiesSetting] != "" || t.Settings["queue.priorities"] != "" {
		return false
	}
	c := s.cfg.Route.Metadata.Latest().TopicConfig(t, api.NoBroker).Queue
	return !c.Order && c.Dedup == 0 && c.Delay == 0
}

package publish

import (
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// deathsMax bounds a history.
const deathsMax = 100

// fromClient returns a published message as queues store it.
func fromClient(m *mq.Message) *mq.Message {
	_, hidden := m.Headers["BCC"]
	history := deaths(m)
	if !hidden && history == nil {
		return m
	}
	out := withHeaders(m)
	delete(out.Headers, "BCC")
	if hidden {
		out.BCC = keysIn(m.Headers["BCC"])
	}
	if history != nil {
		first := mq.Table{}
		maps.Copy(first, history[0].(mq.Table))
		first[mq.RepublishedField] = true
		out.Headers[mq.DeathHeader] = append([]any{first}, history[1:]...)
	}
	return out
}

// keysIn returns the routing keys in the value of a header.
func keysIn(header any) (keys []string) {
	list, _ := header.([]any)
	for _, value := range list {
		if key, ok := value.(string); ok && len(key) <= mq.MaxName {
			keys = append(keys, key)
		}
	}
	return keys
}

// withHeaders returns a copy whose headers can be changed.
func withHeaders(m *mq.Message) *mq.Message {
	out := *m
	out.Headers = make(mq.Table, len(m.Headers))
	maps.Copy(out.Headers, m.Headers)
	return &out
}

// deaths returns the history that brokers have written, or nil. Each element is an mq.Table.
func deaths(m *mq.Message) []any {
	history, _ := m.Headers[mq.DeathHeader].([]any)
	foreign := func(v any) bool {
		death, ok := v.(mq.Table)
		return !ok || death[mq.RepublishedField] != nil
	}
	if len(history) == 0 || slices.ContainsFunc(history, foreign) {
		return nil
	}
	return history
}

// deadLetterOf returns the message that a queue with a dead-letter exchange publishes in place of m.
func deadLetterOf(m *mq.Message, from *mq.Queue, reason mq.DeathReason, now time.Time) *mq.Message {
	death := mq.Table{
		"count": int64(1), "reason": string(reason), "queue": from.Name.Name, "time": mq.Timestamp(now.Unix()),
		"exchange": m.Exchange, "routing-keys": routingKeys(m),
	}
	if m.Expiration != "" {
		death["original-expiration"] = m.Expiration
	}
	out, before, history := withHeaders(m), deaths(m), []any{death}
	for _, key := range []string{"reason", "queue", "exchange"} {
		if out.Headers["x-last-death-"+key] = death[key]; before == nil {
			out.Headers["x-first-death-"+key] = death[key]
		}
	}
	for _, v := range before {
		if earlier := v.(mq.Table); earlier["queue"] == from.Name.Name && earlier["reason"] == string(reason) {
			count, _ := mq.Integer(earlier["count"])
			maps.Copy(death, earlier)
			death["count"] = count + 1
		} else if len(history) < deathsMax {
			history = append(history, earlier)
		}
	}
	out.Headers[mq.DeathHeader] = history
	delete(out.Headers, "BCC") // a producer of another protocol can store one, and no ACL was checked for its keys
	mq.DescribeJMSDeath(out.Headers, m, from, reason)
	out.Exchange, out.Expiration, out.Present = *from.Settings.DeadLetterExchange, "", m.Present&^mq.HasExpiration
	if m.JMS != nil {
		out.JMS = new(*m.JMS)
		out.JMS.Due, out.JMS.Expires = 0, 0
	}
	if key := from.Settings.DeadLetterKey; key != nil {
		out.RoutingKey, out.BCC = *key, nil
	}
	return out
}

// cycles says that a dead letter has died in a queue before, and that no consumer has rejected it there or since.
func cycles(m *mq.Message, queue string) bool {
	return diedIn(m, func(name string) bool { return name == queue })
}

// diedIn is cycles for all queues whose names match.
func diedIn(m *mq.Message, matches func(queue string) bool) bool {
	for _, v := range deaths(m) {
		death := v.(mq.Table)
		if death["reason"] == string(mq.Rejected) {
			return false
		}
		if name, ok := death["queue"].(string); ok && matches(name) {
			return true
		}
	}
	return false
}

// loops reports whether a dead letter must not go to a queue, because it would return to where it has died. A message
// in a topic also reaches the topic's subscriptions. A subscription never dead-letters into its own topic, not even
// after a rejection, because all other readers would get the message again.
func (s *Service) loops(m *mq.Message, from, to *mq.Queue) bool {
	if cycles(m, to.Name.Name) {
		return true
	}
	if to.Topic == "" {
		return false
	}
	state := s.cfg.Route.Metadata.Latest()
	return to.Topic == from.Source() || diedIn(m, func(queue string) bool {
		sub, ok := state.SubscriptionQueue(mq.Name{VHost: from.Name.VHost, Name: queue}.Topic())
		return ok && sub.Topic.Name == to.Topic
	})
}

// routingKeys lists the keys by which a message reached its queue. A dead-letter key, which shows in the history as a
// change of key, has replaced those in the header CC.
func routingKeys(m *mq.Message) []any {
	keys := []any{m.RoutingKey}
	for _, v := range deaths(m) {
		if used, _ := v.(mq.Table)["routing-keys"].([]any); len(used) > 0 && used[0] != m.RoutingKey {
			return keys
		}
	}
	cc, _ := m.Headers["CC"].([]any)
	for _, key := range cc {
		if _, ok := key.(string); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

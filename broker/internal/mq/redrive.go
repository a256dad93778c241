package mq

import (
	"context"
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// DeathHeader lists a table for each queue and reason of a message's deaths, the most recent first.
const DeathHeader = "x-death"

// RepublishedField marks the first table of a DeathHeader that came from a client. The next death starts a new history,
// so that a message which a client sends through the same queues again does not look like a cycle.
const RepublishedField = "republished"

// AsPublished returns a stored message as consumers get it, which is without RepublishedField.
func (m *Message) AsPublished() *Message {
	if m.lastDeath()[RepublishedField] == nil {
		return m
	}
	out, first := *m, maps.Clone(m.lastDeath())
	delete(first, RepublishedField)
	out.Headers = maps.Clone(m.Headers)
	out.Headers[DeathHeader] = append([]any{first}, m.Headers[DeathHeader].([]any)[1:]...)
	return &out
}

// DeathQueue returns the queue in which a dead letter claims to have died last, or "".
func (m *Message) DeathQueue() string {
	name, _ := m.lastDeath()["queue"].(string)
	return name
}

func (m *Message) lastDeath() Table {
	history, _ := m.Headers[DeathHeader].([]any)
	if len(history) == 0 {
		return nil
	}
	death, _ := history[0].(Table)
	return death
}

// Revived returns a dead letter with the exchange and routing key that it had in DeathQueue. It has no expiry and no
// history, so neither the broker nor an application that counts deaths gives up on it at once.
func (m *Message) Revived() *Message {
	out, death := *m, m.lastDeath()
	if exchange, ok := death["exchange"].(string); ok && len(exchange) <= MaxName {
		out.Exchange = exchange
	}
	if keys, _ := death["routing-keys"].([]any); len(keys) > 0 {
		if key, ok := keys[0].(string); ok && len(key) <= MaxName {
			out.RoutingKey = key
		}
	}
	out.Headers = maps.Clone(m.Headers)
	maps.DeleteFunc(out.Headers, func(name string, _ any) bool {
		return name == DeathHeader || name == "x-delivery-count" || strings.HasPrefix(name, "x-first-death-") ||
			strings.HasPrefix(name, "x-last-death-") || name == originalExpirationHeader || name == failureCauseHeader
	})
	out.Expiration, out.Present = "", m.Present&^HasExpiration
	if m.JMS != nil {
		out.JMS = new(*m.JMS)
		out.JMS.Due, out.JMS.Expires = 0, 0
	}
	return &out
}

// Redriving tells where dead letters go back to.
type Redriving interface {
	FindRedriveTarget(context.Context, RedriveQuery) (RedriveTarget, error)
}

// RedriveQuery describes a dead letter.
type RedriveQuery struct {
	From string // the topic that holds the dead letter
	// To, unless it is empty, is a topic that replaces the message's DeathQueue.
	To      string
	Message *Message
}

// RedriveTarget is the queue for a dead letter. It need not exist.
type RedriveTarget struct {
	Queue Name
	// Routes says that the queue's dead-letter exchange would route the message to RedriveQuery.From.
	Routes bool
	// Subscription says that the queue stands for a subscription, and takes no messages.
	Subscription bool
}

// OpFindRedriveTarget is a step of a redrive. The Publish that follows it checks the right to write to the target.
var OpFindRedriveTarget = ops.Declare(Redriving.FindRedriveTarget, &ops.Op{Name: "FindRedriveTarget",
	Resource: api.ResourceTopic, Permission: api.OpRead,
	Authorize: func(g ops.Guard) error { return g.Topic(api.OpRead, g.Arg.(*RedriveQuery).From) },
	Tenant:    ops.InArg | ops.InResult, Uncounted: true})

// Translate implements tenancy.Translatable.
func (q *RedriveQuery) Translate(t *tenancy.Translator) {
	t.Name(&q.From)
	if q.To != "" {
		t.Name(&q.To)
	}
}

// Translate implements tenancy.Translatable.
func (r *RedriveTarget) Translate(t *tenancy.Translator) { r.Queue.Translate(t) }

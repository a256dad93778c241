package mqttmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// ReaderKinds are the persistent sessions and the shared subscriptions. Other sessions store no subscriptions.
func (*Module) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.MQTTSession, readers.MQTTShared}
}

// Readers answers a brief query with one reader for all persistent sessions, because there can be millions.
func (m *Module) Readers(ctx context.Context, q module.ReaderQuery) (list readers.List, _ error) {
	if !q.Brief {
		return m.service.Readers(ctx, q.Topic.Name, q.Name)
	}
	if !topicrules.StoresMQTT(q.Topic.Name, q.Topic.Settings) {
		return list, nil
	}
	stored, err := m.service.StateIn(ctx, []string{q.Topic.Name})
	if stored.Sessions > 0 {
		all := readers.New(readers.MQTTSession, "")
		all.OrderedAs = sessionsKind
		list.Readers = append(list.Readers, all)
	}
	return list, err
}

// AlterReader deletes a session, with its subscriptions to all topics.
func (m *Module) AlterReader(ctx context.Context, c module.ReaderChange) error {
	switch {
	case c.Action == readers.Reset:
		return c.Refuse("MQTT has no replay, and its client holds part of the delivery state: " +
			"delete the session to drop its backlog")
	case c.Action != readers.Delete:
		return c.Refuse("MQTT has no pause: a persistent session keeps its messages while its client is disconnected")
	case c.Reader.Kind == readers.MQTTShared:
		return c.Refuse("it ends with its last member: unsubscribe its members, or delete their sessions")
	}
	ctx = tenancy.WithKey(ctx, tenancy.Of(c.Topic.Name))
	deleted, err := m.service.DeleteMQTTSessions(ctx, mqtt.DeleteRequest{ClientIDs: []string{c.Reader.Name}})
	if err == nil && len(deleted) == 0 && c.Topic.ReadOnly() {
		return c.Refuse("it follows a mirror: delete it at the source")
	}
	return err
}

package fanout

import (
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Offered returns the message that subscribers of a source get for a record, or nil if they get none.
func Offered(source *rules.Source, r *record.Record) *mqtt.Message {
	name := source.Name(r.Key)
	if source.Named == "" && source.Hides(name) {
		return nil
	}
	return decode(source, r, name)
}

// EachMatch calls visit for the subscriptions of this broker's connections that match a topic. visit must not block.
func (h *Hub) EachMatch(topic string, visit func(clientID, filter string)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tree.Match(topic, func(sub *subscription) { visit(sub.of.start.ClientID, sub.Filter) })
}

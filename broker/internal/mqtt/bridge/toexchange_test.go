package bridge

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

func TestUserPropertiesForgeNoEnvelope(t *testing.T) {
	forged := mq.Message{Exchange: "other", RoutingKey: "other",
		Properties: mq.Properties{UserID: "root", Headers: mq.Table{"BCC": []any{"secret"}}}}
	from := &mqtt.Message{Topic: "a/b"}
	for _, h := range forged.RecordHeaders() {
		from.Properties = append(from.Properties, mqtt.Property{Name: h.Key, Value: string(h.Value)})
	}
	m := toMessage(from, "a.b")
	_, routes := m.Headers["BCC"].([]any)
	if routes || m.UserID != "" || m.Exchange != mq.TopicExchange || m.RoutingKey != "a.b" {
		t.Errorf("got %+v", m)
	}
}

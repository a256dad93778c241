package console

import "testing"

func TestTestMessagesFollowTheirProtocol(t *testing.T) {
	for topic, valid := range map[string]bool{"a/b": true, "a/\xff": false, "a/\x00": false, "a/#": false} {
		if _, _, err := (form{"topic": topic}).mqttMessage(); (err == nil) != valid {
			t.Errorf("the MQTT topic %q: %v", topic, err)
		}
	}
	for headers, valid := range map[string]bool{"cc: a": true, "CC: a": false, "BCC: a": false} {
		if _, _, err := (form{"headers": headers}).amqpMessage(); (err == nil) != valid {
			t.Errorf("the AMQP headers %q: %v", headers, err)
		}
	}
}

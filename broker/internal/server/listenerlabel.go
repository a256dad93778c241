package server

import "github.com/flotilla-log/flotilla/broker/api"

// ListenerLabel returns a listener's name for logs and errors. It calls the default Kafka listener "kafka", as
// --plaintext-listeners does, because that listener has the name PLAINTEXT even if it requires TLS.
func ListenerLabel(listener string) string {
	if listener == api.DefaultKafkaListener {
		return "kafka"
	}
	return listener
}

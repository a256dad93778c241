package api

// KafkaAt returns the address of the named Kafka listener, or "" if the broker has none of that name.
//
// Deprecated: Use the map Kafka.
func (e *Endpoint) KafkaAt(listener string) string { return e.Kafka[listener] }

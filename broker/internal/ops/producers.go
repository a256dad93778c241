package ops

import "github.com/flotilla-log/flotilla/broker/api"

// WriteCounter counts what the clients of one front end write to topics. Its method is quick.
type WriteCounter interface {
	// CountWrite takes a stored topic name. exchange is empty unless the client has published to one. An empty
	// protocol stands for the name of the front end.
	CountWrite(who *api.Caller, protocol, topic, exchange string, messages, bytes int)
}

// Producer is a caller whose messages get their topics behind the interceptors, from an exchange or an MQTT rule. The
// zero value counts nothing.
type Producer struct {
	Counter WriteCounter
	Who     *api.Caller
	// Protocol is set by a front end that serves several protocols. If it is empty, the front end's name counts.
	Protocol string
}

// Wrote counts one message for the list of a topic's producers.
func (p Producer) Wrote(topic, exchange string, bytes int) {
	if p.Counter != nil {
		p.Counter.CountWrite(p.Who, p.Protocol, topic, exchange, 1, bytes)
	}
}

// Producing is a request whose implementation calls Producer.Wrote.
type Producing interface{ SetProducer(Producer) }

package pulsar

import (
	"time"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// eachReceived serves "VERB CONSUMER MESSAGE...".
func (s *session) eachReceived(call harness.Call, do func(pulsar.Consumer, pulsar.Message) error) (lines []string) {
	c := s.consumers[call.Arg(0)]
	if c == nil || c.client == nil {
		return notOpen
	}
	for _, label := range call.Args()[1:] {
		m := c.received[label]
		if m == nil {
			lines = append(lines, label+" not received")
			continue
		}
		if result := within(call, func() error { return do(c.client, m) })[0]; result != "ok" {
			lines = append(lines, label+" "+result)
		}
	}
	return lines
}

// ack is "ack CONSUMER MESSAGE...", with the option cumulative or txn.
func (s *session) ack(call harness.Call) []string {
	if call.Option("txn") != "" {
		return s.ackInTransaction(call)
	}
	if call.Bool("cumulative") {
		return s.eachReceived(call, pulsar.Consumer.AckCumulative)
	}
	return s.eachReceived(call, pulsar.Consumer.Ack)
}

// nack is "nack CONSUMER MESSAGE".
func (s *session) nack(call harness.Call) []string {
	return s.eachReceived(call, func(c pulsar.Consumer, m pulsar.Message) error {
		c.Nack(m)
		return nil
	})
}

// later is "later CONSUMER MESSAGE", which sends a message to the retry topic. Its option is delay.
func (s *session) later(call harness.Call) []string {
	if c := s.consumers[call.Arg(0)]; c == nil || !c.step.Bool("retry") || c.step.Int("max-deliveries", 0) == 0 {
		return notOpen
	}
	delay, _ := time.ParseDuration(call.Option("delay"))
	return s.eachReceived(call, func(c pulsar.Consumer, m pulsar.Message) error {
		c.ReconsumeLater(m, delay)
		return nil
	})
}

// seek is "seek CONSUMER POSITION". With by=time it seeks to the time just before the message was sent.
func (s *session) seek(call harness.Call) []string {
	c, id := s.consumers[call.Arg(0)], s.position(call.Arg(1))
	if c == nil || id == nil {
		return []string{"not possible"}
	}
	var seeker interface {
		Seek(pulsar.MessageID) error
		SeekByTime(time.Time) error
	} = c.client
	if c.reader != nil {
		seeker = c.reader
	}
	if call.Option("by") == "time" {
		at := s.timeOf(call.Arg(1))
		return within(call, func() error { return seeker.SeekByTime(at) })
	}
	return within(call, func() error { return seeker.Seek(id) })
}

// timeOf is for a position that exists.
func (s *session) timeOf(position string) time.Time {
	switch position {
	case "earliest":
		return time.UnixMilli(1)
	case "latest":
		return time.Now().Add(time.Hour)
	}
	return s.sent[position].before
}

// unsubscribe is "unsubscribe CONSUMER", with the option force.
func (s *session) unsubscribe(call harness.Call) []string {
	c := s.consumers[call.Arg(0)]
	if c == nil || c.client == nil {
		return notOpen
	}
	do := c.client.Unsubscribe
	if call.Bool("force") {
		do = c.client.UnsubscribeForce
	}
	result := within(call, do)
	if result[0] == "ok" {
		s.closeLabel(call, call.Arg(0))
	}
	return result
}

package pulsar

import (
	"regexp"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var ackError = regexp.MustCompile(`ack response error: (\w+)`)

// begin is "begin LABEL", with the option timeout. The option txn=LABEL puts a send or an ack into the transaction.
func (s *session) begin(call harness.Call) []string {
	timeout, err := time.ParseDuration(call.Option("timeout"))
	if err != nil {
		timeout = 5 * time.Minute
	}
	t, err := s.client(call).NewTransaction(timeout)
	if err == nil {
		s.transactions[call.Arg(0)] = t
	}
	return []string{outcome(err)}
}

// end is "commit LABEL" or "abort LABEL".
func (s *session) end(call harness.Call) []string {
	t := s.transactions[call.Arg(0)]
	if t == nil {
		return notOpen
	}
	if call.Verb == "commit" {
		return within(call, func() error { return t.Commit(call.Context) })
	}
	return within(call, func() error { return t.Abort(call.Context) })
}

func (s *session) ackInTransaction(call harness.Call) []string {
	t := s.transactions[call.Option("txn")]
	if t == nil {
		return notOpen
	}
	return s.eachReceived(call, func(c pulsar.Consumer, m pulsar.Message) error { return c.AckWithTxn(m, t) })
}

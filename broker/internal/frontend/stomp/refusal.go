package stomp

import "github.com/flotilla-log/flotilla/broker/internal/mq/jms"

// invalidf returns the error for a well-formed frame that cannot be carried out.
func invalidf(format string, args ...any) error { return jms.Errorf(jms.Invalid, format, args...) }

// survives reports whether the connection stays open after the ERROR for a frame, as it does in ActiveMQ. It is closed
// if another attempt may succeed, or if a later RECEIPT, ACK or COMMIT could hide the loss of a message.
func survives(f *frame, err error) bool {
	_, awaited := f.headers["receipt"]
	switch {
	case f.command == "DISCONNECT":
		return false
	case jms.Abandoned(err):
		return true
	case f.command == "SEND" && (!awaited || f.headers["transaction"] != ""):
		return false
	}
	switch jms.CodeOf(err) {
	case jms.Invalid, jms.InvalidSelector, jms.InvalidDestination, jms.NotFound, jms.InUse, jms.Forbidden,
		jms.Unsupported:
		return true
	default:
		return false
	}
}

// refuse answers a frame with ERROR, after the receipts of all earlier frames.
func (c *conn) refuse(refusal error, receipt string) error {
	if err := c.Flush(); err != nil {
		return err
	}
	answer := c.errorFrame(refusal, receipt)
	c.Post(func() { c.Write(answer) })
	return nil
}

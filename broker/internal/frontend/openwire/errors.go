package openwire

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// exceptionClasses and exception have the only classes that the broker names.
// Clients for Jakarta Messaging translate "javax".
var exceptionClasses = map[jms.Code]string{
	jms.InvalidSelector:    "javax.jms.InvalidSelectorException",
	jms.InvalidDestination: "javax.jms.InvalidDestinationException",
	jms.NotFound:           "javax.jms.InvalidDestinationException",
	jms.InvalidClientID:    "javax.jms.InvalidClientIDException",
	jms.LimitExceeded:      "javax.jms.ResourceAllocationException",
	jms.RolledBack:         "javax.jms.TransactionRolledBackException",
	// The client turns this class into JMSSecurityException. After a login, it also stops reconnecting.
	jms.Unauthenticated: "java.lang.SecurityException",
	jms.Forbidden:       "java.lang.SecurityException",
}

func exception(err error) codec.Exception {
	class := cmp.Or(exceptionClasses[jms.CodeOf(err)], "javax.jms.JMSException")
	if jms.Abandoned(err) {
		class = "org.apache.activemq.DestinationDoesNotExistException"
	}
	return codec.Exception{Class: class, Message: err.Error()}
}

// respond reports the outcome of a command. If the client does not wait, a failure goes to its ExceptionListener.
func (c *conn) respond(h codec.Header, err error) {
	switch {
	case err == nil:
		if h.ResponseRequired {
			c.write(&codec.Response{Request: h.CommandID})
		}
	case jms.CodeOf(err) == jms.Unavailable, c.Context().Err() != nil:
		c.Abort(err) // the failover transport repeats the command at another broker
	case h.ResponseRequired:
		c.write(&codec.ExceptionResponse{Request: h.CommandID, Exception: exception(err)})
	default:
		c.write(&codec.ConnectionError{Exception: exception(err)})
	}
}

package amqp10

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// condition is the kind of an AMQP error.
type condition string

const (
	internalError       condition = "amqp:internal-error"
	notFound            condition = "amqp:not-found"
	unauthorizedAccess  condition = "amqp:unauthorized-access"
	decodeError         condition = "amqp:decode-error"
	limitExceeded       condition = "amqp:resource-limit-exceeded"
	invalidField        condition = "amqp:invalid-field"
	notImplemented      condition = "amqp:not-implemented"
	resourceLocked      condition = "amqp:resource-locked"
	illegalState        condition = "amqp:illegal-state"
	frameSizeTooSmall   condition = "amqp:frame-size-too-small"
	connectionForced    condition = "amqp:connection:forced"
	framingError        condition = "amqp:connection:framing-error"
	handleInUse         condition = "amqp:session:handle-in-use"
	unattachedHandle    condition = "amqp:session:unattached-handle"
	creditExceeded      condition = "amqp:link:transfer-limit-exceeded"
	messageSizeExceeded condition = "amqp:link:message-size-exceeded"
	unknownTransaction  condition = "amqp:transaction:unknown-id"
	rolledBack          condition = "amqp:transaction:rollback"
)

var conditions = map[jms.Code]condition{
	jms.Invalid: invalidField, jms.InvalidSelector: invalidField, jms.InvalidClientID: invalidField,
	jms.InvalidDestination: notFound, jms.NotFound: notFound, jms.InUse: resourceLocked,
	jms.Unauthenticated: unauthorizedAccess, jms.Forbidden: unauthorizedAccess,
	jms.TooLarge: messageSizeExceeded, jms.LimitExceeded: limitExceeded, jms.RolledBack: rolledBack,
	jms.Unsupported: notImplemented, jms.Unavailable: connectionForced,
}

// descriptionMax lets an error fit into the smallest frame.
const descriptionMax = 350

// fault is an error with a condition.
type fault struct {
	condition
	text string
}

func (f fault) Error() string { return f.text }

func (c condition) errorf(format string, args ...any) error {
	return fault{c, fmt.Sprintf(format, args...)}
}

func malformed(what string, err error) error { return decodeError.errorf("invalid %s: %v", what, err) }

func conditionOf(err error) condition {
	switch f, ok := errors.AsType[fault](err); {
	case ok:
		return f.condition
	case errors.Is(err, codec.ErrFraming):
		return framingError
	case errors.Is(err, codec.ErrDecode):
		return decodeError
	}
	return cmp.Or(conditions[jms.CodeOf(err)], internalError)
}

// fatal reports whether an error must close the connection, so that the client tries another broker.
func fatal(err error) bool { return err != nil && conditionOf(err) == connectionForced }

// encodeError returns null for nil.
func encodeError(err error) codec.Value {
	if err == nil {
		return nil
	}
	var info any
	if jms.CodeOf(err) == jms.InvalidClientID {
		info = codec.Map{codec.Symbol("invalid-field"), codec.Symbol("container-id")}
	}
	text := err.Error()
	text = strings.ToValidUTF8(text[:min(len(text), descriptionMax)], "")
	return codec.Error.With(codec.Symbol(conditionOf(err)), text, info)
}

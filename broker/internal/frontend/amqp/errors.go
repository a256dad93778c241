package amqp

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// replyCode is the code of a close method.
type replyCode struct {
	number uint16
	name   string
	soft   bool // it closes only the channel
}

var (
	noRoute            = replyCode{312, "NO_ROUTE", true}
	connectionForced   = replyCode{320, "CONNECTION_FORCED", false}
	accessRefused      = replyCode{403, "ACCESS_REFUSED", true}
	notFound           = replyCode{404, "NOT_FOUND", true}
	resourceLocked     = replyCode{405, "RESOURCE_LOCKED", true}
	preconditionFailed = replyCode{406, "PRECONDITION_FAILED", true}
	frameError         = replyCode{501, "FRAME_ERROR", false}
	commandInvalid     = replyCode{503, "COMMAND_INVALID", false}
	channelError       = replyCode{504, "CHANNEL_ERROR", false}
	unexpectedFrame    = replyCode{505, "UNEXPECTED_FRAME", false}
	resourceError      = replyCode{506, "RESOURCE_ERROR", false}
	notAllowed         = replyCode{530, "NOT_ALLOWED", false}
	notImplemented     = replyCode{540, "NOT_IMPLEMENTED", false}
	internalError      = replyCode{541, "INTERNAL_ERROR", false}
)

// exception is an error that closes a channel or a connection.
type exception struct {
	replyCode
	text  string
	cause method // 0 if no method caused it
}

func (c replyCode) errorf(format string, args ...any) exception {
	return exception{replyCode: c, text: fmt.Sprintf(format, args...)}
}

func (e exception) Error() string { return e.name + " - " + e.text }

func (e exception) encode(channel uint16, m method) encoder {
	return newMethod(channel, m).uint16(e.number).text(e.Error()).uint32(uint32(e.cause))
}

func malformed(err error) exception { return frameError.errorf("cannot decode the frame: %v", err) }

// toException translates the error of a method.
func toException(err error, cause method) exception {
	e, ok := errors.AsType[exception](err)
	if !ok {
		e = replyCodeOf(err).errorf("%v", err)
	}
	e.cause = cause
	return e
}

func replyCodeOf(err error) replyCode {
	switch mq.RefusalOf(err) {
	case mq.NotFound:
		return notFound
	case mq.Locked:
		return resourceLocked
	case mq.PreconditionFailed, mq.Full:
		return preconditionFailed
	case mq.NotImplemented:
		return notImplemented
	case mq.AccessRefused:
		return accessRefused
	}
	switch code := api.CodeOf(err); code {
	case api.CodeTopicNotAuthorized, api.CodeGroupNotAuthorized, api.CodeClusterNotAuthorized:
		return accessRefused
	case api.CodeShuttingDown, api.CodeAuthenticationFailed:
		return connectionForced
	case api.CodeStorageFull, api.CodeThrottled:
		return resourceError
	default:
		if code == api.CodeInternal || code.Retriable() {
			return internalError
		}
		return preconditionFailed
	}
}

package jms

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// Code classifies an error, so that a protocol can choose its own error for it.
type Code uint8

// The codes.
const (
	Internal Code = iota
	Invalid
	InvalidSelector
	InvalidDestination
	InvalidClientID
	NotFound
	InUse
	Unauthenticated
	Forbidden
	TooLarge
	LimitExceeded
	RolledBack
	Unsupported
	Unavailable // the client should connect to another broker
)

// ErrXA refuses a distributed transaction.
var ErrXA = Errorf(Unsupported, "XA transactions are not supported: use a transacted session")

type codedError struct {
	code      Code
	text      string
	abandoned bool
}

func (e *codedError) Error() string { return e.text }

// Errorf returns an error with a code.
func Errorf(code Code, format string, args ...any) error {
	return &codedError{code: code, text: fmt.Sprintf(format, args...)}
}

// Abandoned reports whether an error says that a temporary destination is gone. Its owner has left, and wants no reply.
// That must not keep the sender from committing, or it would get the request again and again.
func Abandoned(err error) bool {
	e, ok := errors.AsType[*codedError](err)
	return ok && e.abandoned
}

var refusals = map[mq.Refusal]Code{
	mq.NotFound: NotFound, mq.Locked: InUse, mq.PreconditionFailed: Invalid, mq.AccessRefused: InUse,
	mq.Full: LimitExceeded, mq.NotImplemented: Unsupported,
}

// CodeOf classifies any error that this package returns.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*codedError](err); ok {
		return e.code
	}
	if code, ok := refusals[mq.RefusalOf(err)]; ok {
		return code
	}
	switch code := api.CodeOf(err); {
	case code == api.CodeTopicNotAuthorized, code == api.CodeGroupNotAuthorized, code == api.CodeClusterNotAuthorized:
		return Forbidden
	case code == api.CodeAuthenticationFailed:
		return Unauthenticated
	case code == api.CodeMessageTooLarge:
		return TooLarge
	case code == api.CodeStorageFull, code == api.CodeThrottled:
		return LimitExceeded
	case code.Retriable(), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return Unavailable
	case err == nil, code == api.CodeInternal:
		return Internal
	}
	return Invalid
}

package kinesis

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/sigv4"
)

// kind is the name of an error of Kinesis.
type kind string

const (
	accessDenied     kind = "AccessDeniedException"
	badSignature     kind = "InvalidSignatureException"
	expiredIterator  kind = "ExpiredIteratorException"
	expiredToken     kind = "ExpiredNextTokenException"
	inUse            kind = "ResourceInUseException"
	internalFailure  kind = "InternalFailure"
	invalidArgument  kind = "InvalidArgumentException"
	limitExceeded    kind = "LimitExceededException"
	notFound         kind = "ResourceNotFoundException"
	serialization    kind = "SerializationException"
	throttled        kind = "ProvisionedThroughputExceededException"
	unavailable      kind = "ServiceUnavailable"
	unknownOperation kind = "UnknownOperationException"
	unsigned         kind = "MissingAuthenticationTokenException"
	validation       kind = "ValidationException"
)

func (k kind) status() int {
	switch k {
	case internalFailure:
		return http.StatusInternalServerError
	case unavailable:
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

func (k kind) retriable() bool { return k == throttled || k.status() != http.StatusBadRequest }

// fault is an error as the client gets it.
type fault struct {
	Kind    kind   `json:"__type"`
	Message string `json:"message"`
}

func (f *fault) Error() string { return f.Message }

func (k kind) errorf(format string, args ...any) error {
	return &fault{k, validText(fmt.Sprintf(format, args...))}
}

func toFault(err error) *fault { return &fault{kindOf(err), validText(err.Error())} }

func kindOf(err error) kind {
	var f *fault
	switch {
	case errors.As(err, &f):
		return f.Kind
	case errors.Is(err, sigv4.ErrUnsigned):
		return unsigned
	case errors.As(err, new(sigv4.Error)):
		return badSignature
	case errors.Is(err, server.ErrIncompleteBody), errors.Is(err, context.Canceled):
		return unavailable
	}
	switch api.CodeOf(err) {
	case api.CodeUnknownTopicOrPartition:
		return notFound
	case api.CodeTopicAlreadyExists, api.CodeReassignmentInProgress:
		return inUse
	case api.CodeTopicNotAuthorized, api.CodeClusterNotAuthorized:
		return accessDenied
	case api.CodeAuthenticationFailed:
		return badSignature
	case api.CodeThrottled, api.CodeStorageFull:
		return throttled
	case api.CodeInvalidPartitions, api.CodePolicyViolation:
		return limitExceeded
	case api.CodeInvalidRequest, api.CodeInvalidConfig, api.CodeInvalidTopic, api.CodeMessageTooLarge,
		api.CodeInvalidRecord, api.CodeOffsetOutOfRange:
		return invalidArgument
	}
	if api.CodeOf(err).Retriable() {
		return unavailable
	}
	return internalFailure
}

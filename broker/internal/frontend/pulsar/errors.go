package pulsar

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// refusal is an error that has no api.Code.
type refusal struct {
	code    wire.Code
	message string
}

func (r *refusal) Error() string { return r.message }

func refuse(code wire.Code, format string, args ...any) error {
	return &refusal{code, fmt.Sprintf(format, args...)}
}

var (
	errMoved         = refuse(wire.ServiceNotReady, "this broker no longer leads the topic")
	errNoConsumer    = refuse(wire.ConsumerNotFound, "the consumer is not connected")
	errNamespaceForm = refuse(wire.InvalidTopicName, "a namespace must have the form TENANT/NAMESPACE")
	// errClientClosed ends a producer or consumer without a notice to the client.
	errClientClosed = refuse(wire.NotAllowed, "closed by the client")
)

func codeOf(err error) wire.Code {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.code
	}
	switch {
	case errors.Is(err, wire.ErrChecksum):
		return wire.ChecksumError
	case errors.Is(err, admin.ErrIncompatible):
		return wire.IncompatibleSchema
	case errors.Is(err, pulsar.ErrProducerHeld):
		return wire.BacklogHeld
	case errors.Is(err, pulsar.ErrProducerRefused):
		return wire.BacklogExceeded
	case errors.Is(err, admin.ErrNoSchema):
		return wire.TopicNotFound
	case errors.Is(err, pulsar.ErrClosed), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return wire.ServiceNotReady
	}
	code := api.CodeOf(err)
	if c, ok := codes[code]; ok {
		return c
	}
	if code.Retriable() {
		return wire.ServiceNotReady
	}
	return wire.NotAllowed
}

var codes = map[api.Code]wire.Code{
	api.CodeInternal:                wire.UnknownError,
	api.CodeUnknownTopicOrPartition: wire.TopicNotFound,
	api.CodeInvalidTopic:            wire.InvalidTopicName,
	api.CodeStorageFull:             wire.PersistenceError,
	api.CodeStorageError:            wire.PersistenceError,
	api.CodeThrottled:               wire.TooManyRequests,
	api.CodeAuthenticationFailed:    wire.AuthenticationError,
	api.CodeUnsupportedMechanism:    wire.AuthenticationError,
	api.CodeTopicNotAuthorized:      wire.AuthorizationError,
	api.CodeGroupNotAuthorized:      wire.AuthorizationError,
	api.CodeClusterNotAuthorized:    wire.AuthorizationError,
	pulsar.CodeBusy:                 wire.ConsumerBusy,
	pulsar.CodeNotFound:             wire.SubscriptionNotFound,
	pulsar.CodeRanges:               wire.ConsumerAssignError,
	pulsar.CodeNoTransaction:        wire.TransactionNotFound,
	pulsar.CodeEnded:                wire.InvalidTxnStatus,
	pulsar.CodeConflict:             wire.TransactionConflict,
}

// textOf clips an error that quotes a long request. Clients accept frames of only 10 KiB more than the largest message.
func textOf(err error) string {
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), 8<<10)], "")
}

// failure returns the response that refuses a request.
func failure(request any, id uint64, err error) any {
	code, text := codeOf(err), textOf(err)
	switch r := request.(type) {
	case *wire.Partitions:
		return &wire.PartitionsResponse{RequestID: id, Failed: true, Code: &code, Message: text}
	case *wire.Lookup:
		return &wire.LookupResponse{RequestID: id, Outcome: wire.LookupFailed, Code: &code, Message: text}
	case *wire.ConsumerStats:
		return &wire.ConsumerStatsResponse{RequestID: id, Code: &code, Message: text}
	case *wire.GetSchema:
		return &wire.GetSchemaResponse{RequestID: id, Code: &code, Message: text}
	case *wire.AddSchema:
		return &wire.AddSchemaResponse{RequestID: id, Code: &code, Message: text}
	case *wire.Ack:
		return &wire.AckResponse{ConsumerID: r.ConsumerID, RequestID: id, Code: &code, Message: text}
	}
	return &wire.Error{RequestID: id, Code: code, Message: text}
}

package pubsub

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
)

// statusCodes is the table from the broker's errors to gRPC's codes, as Google's service uses them. The clients try
// again after Unavailable, and some calls after ResourceExhausted. Other retriable errors are Unavailable, and what is
// not here is Internal.
var statusCodes = map[api.Code]codes.Code{
	api.CodeUnknownTopicOrPartition: codes.NotFound,
	api.CodeUnknownGroup:            codes.NotFound,
	api.CodeTopicAlreadyExists:      codes.AlreadyExists,
	api.CodeDuplicateResource:       codes.AlreadyExists,
	api.CodeInvalidRequest:          codes.InvalidArgument,
	api.CodeInvalidTopic:            codes.InvalidArgument,
	api.CodeInvalidConfig:           codes.InvalidArgument,
	api.CodeInvalidRecord:           codes.InvalidArgument,
	api.CodeMessageTooLarge:         codes.InvalidArgument,
	api.CodePolicyViolation:         codes.FailedPrecondition,
	api.CodeLockLost:                codes.FailedPrecondition,
	api.CodeThrottled:               codes.ResourceExhausted,
	api.CodeAuthenticationFailed:    codes.Unauthenticated,
	api.CodeTopicNotAuthorized:      codes.PermissionDenied,
	api.CodeGroupNotAuthorized:      codes.PermissionDenied,
	api.CodeClusterNotAuthorized:    codes.PermissionDenied,
}

// messageBytesMax bounds the text of an error, which may quote the request. gRPC sends it in a trailer, with up to
// three bytes for each of its own, and most clients refuse trailers above 8 KiB.
const messageBytesMax = 1000

// toStatus makes the error that a client gets.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	st, isStatus := status.FromError(err)
	out := st.Proto()
	if !isStatus {
		out.Code = int32(codeOf(err))
	}
	out.Message = strings.ToValidUTF8(out.Message[:min(len(out.Message), messageBytesMax)], "")
	return status.ErrorProto(out)
}

func codeOf(err error) codes.Code {
	switch {
	case errors.Is(err, context.Canceled):
		// A client that cancels its call reads no response. If one reads this, the broker canceled the work, as in a
		// change of leader. SDKs do not retry a pull or an acknowledgement after Canceled.
		return codes.Unavailable
	case errors.Is(err, context.DeadlineExceeded):
		return codes.DeadlineExceeded
	}
	code := api.CodeOf(err)
	if c, ok := statusCodes[code]; ok {
		return c
	}
	if code.Retriable() {
		return codes.Unavailable
	}
	return codes.Internal
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

func notFound(r resource) error {
	return status.Errorf(codes.NotFound, "Resource not found (resource=%s).", clip(r.name))
}

func alreadyExists(r resource) error {
	return status.Errorf(codes.AlreadyExists, "Resource already exists in the project (resource=%s).", clip(r.name))
}

// notServed is for what Google's service has and this one has not.
func notServed(what string) error {
	return status.Errorf(codes.Unimplemented, "%s: not supported by this server", what)
}

// What became of single acknowledgements, where delivery is exactly once. Clients look for these words.
const (
	ackLost  = "PERMANENT_FAILURE_INVALID_ACK_ID"
	ackAgain = "TRANSIENT_FAILURE_OTHER"
)

// ackFailures is the error that tells of single acknowledgement IDs.
func ackFailures(failed map[string]string) error {
	st := status.New(codes.FailedPrecondition,
		"Some acknowledgement ids in the request were invalid. This could be because the acknowledgement ids have expired.")
	with, err := st.WithDetails(&errdetails.ErrorInfo{
		Reason: "EXACTLY_ONCE_ACKID_FAILURE", Domain: errorDomain, Metadata: failed,
	})
	if err != nil {
		return st.Err()
	}
	return with.Err()
}

// failedAcks is the inverse of ackFailures. It returns nil for other errors.
func failedAcks(err error) map[string]string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetMetadata()
		}
	}
	return nil
}

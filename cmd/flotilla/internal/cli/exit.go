package cli

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

// Exit codes, the same for every command. They are part of the interface: scripts test for them.
const (
	ExitOK          = 0
	ExitFailure     = 1 // anything that has no code of its own
	ExitUsage       = 2 // a flag, argument, variable or configuration key is wrong; nothing was done
	ExitNotFound    = 3 // the topic, partition, group or broker named does not exist
	ExitUnavailable = 4 // no broker could be reached, or none could answer in time; trying again may help
	ExitRefused     = 5 // a login or permission is denied, or the state forbids it: it exists already, fenced, ...
	ExitBadData     = 6 // damage was found in a log, or input lines were rejected
	ExitUnhealthy   = 7 // the question was answered, and the answer is: not healthy
	ExitInterrupted = 130
)

const ExitCodesHelp = `Exit codes:
  0    success
  1    failure
  2    usage error: invalid flag, argument, variable or configuration key; nothing was changed
  3    not found: topic, partition, key, group, broker
  4    unavailable: no broker reachable, or timeout; retriable
  5    refused: login failed, permission denied, already exists, group has members, ...
  6    bad data: corrupt log, or rejected input lines
  7    unhealthy (health, cluster status --check, object-store check)
  130  interrupted`

// codedError is an error that knows the exit code it asks for.
type codedError struct {
	code int
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }

func (e *codedError) Unwrap() error { return e.err }

// WithCode gives err an exit code of its own.
func WithCode(code int, err error) error {
	if err == nil {
		return nil
	}
	return &codedError{code: code, err: err}
}

func UsageErrorf(format string, args ...any) error {
	return WithCode(ExitUsage, fmt.Errorf(format, args...))
}

// ExitCode chooses the exit code for what a command returned.
func ExitCode(err error) int {
	var coded *codedError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &coded):
		return coded.code
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	case errors.Is(err, context.DeadlineExceeded):
		return ExitUnavailable
	}
	return exitForStatus(err)
}

// exitByCode has the codes whose exit code does not follow from their gRPC status.
var exitByCode = map[client.Code]int{
	client.CodeUnavailable:              ExitUnavailable,
	client.CodeUnknownMember:            ExitRefused,
	client.CodeNotLeader:                ExitUnavailable,
	client.CodeNotCoordinator:           ExitUnavailable,
	client.CodeRebalanceInProgress:      ExitUnavailable,
	client.CodeInvalidReplicationFactor: ExitRefused,
	client.CodeUnsupportedCompression:   ExitUsage,
	client.CodeMessageTooLarge:          ExitRefused,
	client.CodeInvalidRecord:            ExitRefused,
	client.CodeNoKeyIndex:               ExitUsage,
	client.CodeUnknownUser:              ExitNotFound,
	client.CodeUnknownBroker:            ExitNotFound,
	client.CodeAuthenticationFailed:     ExitRefused,
	client.CodeTopicNotAuthorized:       ExitRefused,
	client.CodeGroupNotAuthorized:       ExitRefused,
	client.CodeClusterNotAuthorized:     ExitRefused,

	client.CodePreferredLeaderNotAvailable: ExitUnavailable,
}

// exitForStatus chooses by the code of the client's error, else by its gRPC status; every error of the API has one (see
// ErrorCode in common.proto).
func exitForStatus(err error) int {
	var fromBroker *client.Error
	if errors.As(err, &fromBroker) {
		if exit, ok := exitByCode[fromBroker.Code]; ok {
			return exit
		}
	}
	if errors.Is(err, client.ErrDeliveryTimeout) || errors.Is(err, client.ErrBufferFull) {
		return ExitUnavailable
	}
	var withStatus interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &withStatus) {
		return ExitFailure
	}
	return exitByStatus[withStatus.GRPCStatus().Code()]
}

var exitByStatus = map[codes.Code]int{
	codes.OK:                 ExitFailure, // it is an error all the same
	codes.Canceled:           ExitInterrupted,
	codes.Unknown:            ExitFailure,
	codes.InvalidArgument:    ExitUsage,
	codes.DeadlineExceeded:   ExitUnavailable,
	codes.NotFound:           ExitNotFound,
	codes.AlreadyExists:      ExitRefused,
	codes.PermissionDenied:   ExitRefused,
	codes.ResourceExhausted:  ExitUnavailable,
	codes.FailedPrecondition: ExitRefused,
	codes.Aborted:            ExitRefused,
	codes.OutOfRange:         ExitRefused,
	codes.Unimplemented:      ExitFailure,
	codes.Internal:           ExitFailure,
	codes.Unavailable:        ExitUnavailable,
	codes.DataLoss:           ExitBadData,
	codes.Unauthenticated:    ExitRefused,
}

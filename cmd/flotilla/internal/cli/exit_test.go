package cli

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
)

func TestExitCodes(t *testing.T) {
	deadline, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, ExitOK},
		{errors.New("x"), ExitFailure},
		{UsageErrorf("x"), ExitUsage},
		{errors.Join(errors.New("x"), WithCode(ExitBadData, errors.New("y"))), ExitBadData},
		{context.Canceled, ExitInterrupted},
		{deadline.Err(), ExitUnavailable},
		{status.Error(codes.NotFound, "x"), ExitNotFound},
		{status.Error(codes.Internal, "x"), ExitFailure},
		{&client.Error{Code: client.CodeUnavailable}, ExitUnavailable},
		{&client.Error{Code: client.CodeInvalidReplicationFactor}, ExitRefused},
		{&client.Error{Code: client.CodeTopicNotAuthorized}, ExitRefused},
		{&client.Error{Code: client.CodeGroupNotAuthorized}, ExitRefused},
		{&client.Error{Code: client.CodeClusterNotAuthorized}, ExitRefused},
		{client.ErrDeliveryTimeout, ExitUnavailable},
	} {
		if got := ExitCode(c.err); got != c.want {
			t.Errorf("%v: %d, want %d", c.err, got, c.want)
		}
	}
}

package pubsub

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestWorkCanceledByTheBrokerIsRetriable(t *testing.T) {
	for _, err := range []error{context.Canceled, api.Errorf(api.CodeRequestTimedOut, "receive: %w", context.Canceled)} {
		if got := status.Code(toStatus(err)); got != codes.Unavailable {
			t.Errorf("%v: got %s, want Unavailable", err, got)
		}
	}
}

func TestLongErrorsFitTheTrailers(t *testing.T) {
	long := strings.Repeat("温", 100_000)
	for _, err := range []error{invalid("%s", long), api.Errorf(api.CodeInvalidRequest, "%s", long)} {
		got := status.Convert(toStatus(err))
		if got.Code() != codes.InvalidArgument || got.Message() != strings.Repeat("温", messageBytesMax/3) {
			t.Errorf("got %s with %d bytes", got.Code(), len(got.Message()))
		}
	}
}

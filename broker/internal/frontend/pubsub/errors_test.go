package pubsub

import (
	"context"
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

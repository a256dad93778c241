package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// TestSettlementsLinger: those that may wait share a call, which goes at once when one comes that may not.
func TestSettlementsLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []int
		broker := func(_ context.Context, _ string, req, _ any, _ *grpc.ClientConn, _ grpc.UnaryInvoker,
			_ ...grpc.CallOption) error {
			if settle, ok := req.(*pb.SettleMessagesRequest); ok {
				calls = append(calls, len(settle.Settlements))
			}
			return nil
		}
		c, err := New([]string{"broker:1"}, WithDialOptions(grpc.WithChainUnaryInterceptor(broker)))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		settle := func(mayLinger ...bool) time.Duration {
			var wg sync.WaitGroup
			began := time.Now()
			for _, may := range mayLinger {
				wg.Add(1)
				c.settler.add(c.Queue("q"), settling{accept(), func(err error) {
					defer wg.Done()
					if err != nil {
						t.Error(err)
					}
				}}, may)
				synctest.Wait()
			}
			wg.Wait()
			return time.Since(began)
		}
		took := []time.Duration{settle(true, true, true), settle(true, false), settle(false)}
		if !slices.Equal(calls, []int{3, 2, 1}) || !slices.Equal(took, []time.Duration{settleLinger, 0, 0}) {
			t.Errorf("calls with %v settlements, after %v", calls, took)
		}
	})
}

// strictBroker returns a client whose broker refuses calls as a real one does, and notes the settlements of the others.
func strictBroker(t *testing.T, settled *[]*pb.Settlement) *Client {
	broker := func(_ context.Context, _ string, req, _ any, _ *grpc.ClientConn, _ grpc.UnaryInvoker,
		_ ...grpc.CallOption) error {
		settle, ok := req.(*pb.SettleMessagesRequest)
		if !ok {
			return nil
		}
		if _, err := proto.Marshal(settle); err != nil {
			return status.Error(codes.Internal, err.Error())
		}
		for _, s := range settle.Settlements {
			if s.GetRelease().GetDelayMs() > (12 * time.Hour).Milliseconds() {
				return status.Error(codes.InvalidArgument, "the delay is too long")
			}
		}
		*settled = append(*settled, settle.Settlements...)
		return nil
	}
	c, err := New([]string{"broker:1"}, WithDialOptions(grpc.WithChainUnaryInterceptor(broker)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestRefusedSettlementSparesOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settled []*pb.Settlement
		c := strictBroker(t, &settled)
		other := make(chan error, 1)
		c.settler.add(c.Queue("q"), settling{accept(), func(err error) { other <- err }}, true)
		if err := c.settler.do(t.Context(), c.Queue("q"), release(24*time.Hour)); !errors.Is(err, CodeInvalidRequest) {
			t.Errorf("the release: %v", err)
		}
		if err := <-other; err != nil || len(settled) != 1 {
			t.Errorf("the other one: %v; settled: %v", err, settled)
		}
	})
}

// TestAnyReasonRejects: a handler's error may quote bytes of its message.
func TestAnyReasonRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settled []*pb.Settlement
		c := strictBroker(t, &settled)
		for i, reason := range []error{errors.New("not JSON: \xff"), nil} {
			err := c.settler.do(t.Context(), c.Queue("q"), outcomeOf(Reject(reason)))
			if err != nil || len(settled) != i+1 || settled[i].GetReject() == nil {
				t.Errorf("%q: %v; settled: %v", reason, err, settled)
			}
		}
		if RetryAfter(time.Second, nil).Error() == "" { // as tracing and middleware call it
			t.Error("the error has no text")
		}
	})
}

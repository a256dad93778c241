package client

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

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

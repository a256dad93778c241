package grpcapi

import (
	"context"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// A caller who uses more than his quota is answered, and told how long to wait before the next call. Until then,
// streams are not read, or sent nothing. Other calls that come too early wait for up to holdMax. If they would have to
// wait longer, they are refused, as their messages take memory meanwhile.

// throttleTrailer is the metadata key under which calls are told how long to wait before the next one, in ms. Messages
// of streams have a field for that.
const throttleTrailer = "flotilla-throttle-ms"

// holdMax is how long a call that comes too early may wait.
const holdMax = time.Second

// usageOf says what calls of a method use.
func usageOf(method string) api.Usage {
	switch method {
	case pb.Log_Produce_FullMethodName, pb.Queues_Send_FullMethodName:
		return api.UsesProduce
	case pb.Log_Read_FullMethodName, pb.Queues_Take_FullMethodName, pb.Queues_Browse_FullMethodName:
		return api.UsesFetch
	}
	return api.UsesTime
}

// mutates are the methods with a quota on the partitions that they create and delete (KIP-599).
var mutates = map[string]bool{
	pb.Admin_CreateTopic_FullMethodName: true, pb.Admin_DeleteTopic_FullMethodName: true,
	pb.Admin_CreatePartitions_FullMethodName: true,
}

// throttled runs a call once the caller's quota allows it, and tells the caller how long to wait before the next one.
func throttled(ctx context.Context, method string, call func() (any, error)) (any, error) {
	if strings.HasPrefix(method, grpcdoor.HealthService) {
		return call()
	}
	broker, usage := brokerOf(ctx), usageOf(method)
	broker.Busy()()
	if d := broker.Throttled(usage); d > holdMax {
		tell(ctx, d)
		return nil, toStatus(api.Errorf(api.CodeThrottled, "quota exceeded: try again in %s",
			d.Round(time.Millisecond)))
	} else if d > 0 && !pause(ctx, d) {
		return nil, toStatus(ctx.Err())
	}
	resp, err := call()
	if mutates[method] && status.Code(err) == codes.ResourceExhausted {
		usage = api.UsesMutations
	}
	tell(ctx, broker.Throttled(usage))
	return resp, err
}

func tell(ctx context.Context, d time.Duration) {
	if d > 0 {
		// fails only outside of a call
		_ = grpc.SetTrailer(ctx, metadata.Pairs(throttleTrailer, strconv.Itoa(int(throttleMs(d)))))
	}
}

// throttleMs rounds up: whoever comes back then is not held up.
func throttleMs(d time.Duration) int32 {
	return int32(min((d+time.Millisecond-1)/time.Millisecond, 1<<31-1))
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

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
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// throttleTrailer is the metadata key under which calls are told how long to wait before the next one, in ms. Messages
// of streams have a field for that.
const throttleTrailer = "flotilla-throttle-ms"

// usages has the unary methods that use more than time.
var usages = map[string]api.Usage{
	pb.Log_Produce_FullMethodName: api.UsesProduce, pb.Queues_Send_FullMethodName: api.UsesProduce,
	pb.Log_Read_FullMethodName: api.UsesFetch, pb.Queues_Take_FullMethodName: api.UsesFetch,
	pb.Queues_Browse_FullMethodName: api.UsesFetch,
	pb.Keys_ReadKey_FullMethodName:  api.UsesFetch, pb.Keys_AppendKey_FullMethodName: api.UsesProduce,

	pb.QueueManagement_ImportMessages_FullMethodName: api.UsesProduce,
}

// mutates are the methods with a quota on the partitions that they create and delete (KIP-599).
var mutates = map[string]bool{
	pb.Admin_CreateTopic_FullMethodName: true, pb.Admin_DeleteTopic_FullMethodName: true,
	pb.Admin_CreatePartitions_FullMethodName: true,
}

// tellThrottle tells a caller who has exceeded a quota how long to wait before the next call.
func tellThrottle(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	resp, err := handle(ctx, req)
	usage := usages[info.FullMethod]
	if mutates[info.FullMethod] && status.Code(err) == codes.ResourceExhausted {
		usage = api.UsesMutations
	}
	if !strings.HasPrefix(info.FullMethod, grpcdoor.HealthService) {
		tell(ctx, brokerOf(ctx).Throttled(usage))
	}
	return resp, err
}

func tell(ctx context.Context, d time.Duration) {
	if d > 0 {
		// fails only outside of a call
		_ = grpc.SetTrailer(ctx, metadata.Pairs(throttleTrailer, strconv.Itoa(int(server.ThrottleMillis(d)))))
	}
}

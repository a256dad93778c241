package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

func TestCreatePartitionsAfterALostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusal, err := status.New(codes.InvalidArgument, "the topic has 4 partitions").WithDetails(
			&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID_PARTITIONS})
		if err != nil {
			t.Fatal(err)
		}
		var lose bool
		answer := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker,
			opts ...grpc.CallOption) error {
			if _, grows := req.(*pb.CreatePartitionsRequest); !grows {
				return next(ctx, method, req, reply, cc, opts...)
			}
			if lose {
				lose = false
				return status.Error(codes.Unavailable, "the connection was lost")
			}
			return refusal.Err()
		}
		_, c := connect(t, 1, 4, client.WithDialOptions(grpc.WithChainUnaryInterceptor(answer)))
		for _, tc := range []struct {
			lost  bool
			total int32
			want  error
		}{{true, 4, nil}, {true, 3, client.CodeInvalidPartitions}, {false, 4, client.CodeInvalidPartitions}} {
			lose = tc.lost
			d, err := c.Admin().CreatePartitions(testContext(t), "t", tc.total)
			if !errors.Is(err, tc.want) || err == nil && len(d.Partitions) != 4 {
				t.Errorf("%+v: got %+v, %v", tc, d, err)
			}
		}
	})
}

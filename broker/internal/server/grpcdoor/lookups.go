package grpcdoor

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// smallResponse is the size up to which the response of a lookup is not counted. Metadata and status therefore do not
// wait behind stalled consumers.
const smallResponse = 32 << 10

// lookups are the beginnings of the names of unary methods that change nothing, and so can be repeated.
var lookups = []string{"Browse", "Describe", "Export", "Get", "List", "ReadKey"}

func onlyReads(method string) bool {
	name := method[strings.LastIndexByte(method, '/')+1:]
	return slices.ContainsFunc(lookups, func(verb string) bool { return strings.HasPrefix(name, verb) })
}

// counting counts the large responses of a lookup. It drops one that does not fit, waits for room, and repeats the
// lookup.
func (u *Unsent) counting(method string, handle grpc.UnaryHandler) grpc.UnaryHandler {
	// Other lookups may read messages too, but they return little, and must not wait behind consumers.
	var gate *server.Deliveries
	if strings.HasSuffix(method, "/Browse") || strings.HasSuffix(method, "/ReadKey") {
		gate = u.deliveries
	}
	return func(ctx context.Context, req any) (any, error) {
		for {
			resp, missing, err := u.look(ctx, gate, req, handle)
			if missing == 0 {
				return resp, err
			}
			if err := u.Await(ctx, missing); err != nil {
				return nil, err // gRPC has a status for the errors of a context
			}
		}
	}
}

// look returns a response, or else the size of the one for which there was no room.
func (u *Unsent) look(
	ctx context.Context, gate *server.Deliveries, req any, handle grpc.UnaryHandler,
) (resp any, missing int64, err error) {
	ctx, reading := gate.Begin(ctx, 0)
	defer reading.Close()
	if b, ok := BrokerOf(ctx).(interface{ Caller() *api.Caller }); ok {
		reading.ChargeTo(b.Caller().Principal)
	}
	resp, err = handle(ctx, req)
	if err != nil {
		return nil, 0, err
	}
	size := encodedSize(resp)
	if size <= smallResponse {
		return resp, 0, nil
	}
	held := u.Take(ctx, size)
	if held == nil {
		return nil, size, nil
	}
	u.Send(resp, held)
	return resp, 0, nil
}

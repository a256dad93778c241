package grpcdoor

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// StatusLimit is the size of the largest encoded status that the client of a call can read.
func StatusLimit(ctx context.Context) int {
	const defaultHeaderLimit = 8 << 10 // of most gRPC libraries
	if ctx.Value(http.ServerContextKey) != nil {
		return math.MaxInt // REST has the status in the body
	}
	var announced uint32
	if p, ok := peer.FromContext(ctx); ok {
		g, _ := p.AuthInfo.(greeted)
		announced = server.HeaderLimit(g.conn)
	}
	// The status travels in base64 beside other trailers, and gRPC's C library begins to refuse at half of its limit.
	return int(cmp.Or(announced, defaultHeaderLimit) / 3)
}

// httpStatuses follows google/rpc/code.proto. Other codes are 500.
var httpStatuses = map[codes.Code]int{
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.FailedPrecondition: http.StatusBadRequest,
	codes.OutOfRange:         http.StatusBadRequest,
	codes.Unauthenticated:    http.StatusUnauthorized,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.NotFound:           http.StatusNotFound,
	codes.AlreadyExists:      http.StatusConflict,
	codes.Aborted:            http.StatusConflict,
	codes.ResourceExhausted:  http.StatusTooManyRequests,
	codes.Canceled:           499,
	codes.Unimplemented:      http.StatusNotImplemented,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.DeadlineExceeded:   http.StatusGatewayTimeout,
}

// writeStatus writes an error in the JSON format of Google's APIs.
func writeStatus(w http.ResponseWriter, st *status.Status) {
	out := struct {
		Code    int               `json:"code"`
		Message string            `json:"message"`
		Status  string            `json:"status"`
		Details []json.RawMessage `json:"details,omitempty"`
	}{cmp.Or(httpStatuses[st.Code()], http.StatusInternalServerError), st.Message(), code.Code(st.Code()).String(), nil}
	for _, detail := range st.Proto().GetDetails() {
		if b, err := protojson.Marshal(detail); err == nil {
			out.Details = append(out.Details, b)
		}
	}
	if st.Code() == codes.Unauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	body, _ := json.Marshal(map[string]any{"error": out}) // strings and valid JSON
	writeJSON(w, out.Code, body)
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

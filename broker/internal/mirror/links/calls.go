package links

import (
	"context"
	"encoding/json"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

type method = calls.Method[[]byte, []byte]

var (
	methodSurvey = method{Number: peercall.MirrorSurvey, Request: calls.Bytes, Response: calls.Bytes}
	methodSync   = method{Number: peercall.MirrorSync, Request: calls.Bytes, Response: calls.Bytes}
)

func callJSON[R any](ctx context.Context, e *Engine, m method, to api.BrokerID, req any) (out R, err error) {
	data, err := json.Marshal(req)
	if err == nil {
		data, err = m.Call(ctx, e.route.Peers, metadata.ServerAddress(to), data)
	}
	if err == nil {
		err = json.Unmarshal(data, &out)
	}
	return out, err
}

func serveJSON[A, R any](serve func(context.Context, A) (R, error)) func(context.Context, []byte) ([]byte, error) {
	return func(ctx context.Context, data []byte) ([]byte, error) {
		var req A
		if err := json.Unmarshal(data, &req); err != nil {
			return nil, err
		}
		out, err := serve(ctx, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(out)
	}
}

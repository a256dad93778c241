package queues

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// How long a worker waits is the business of the broker that it asks, so methodTake does not carry it.
func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodSettle)
	callstest.Carry(t, methodReady)
	callstest.Carry(t, methodWatch)
	callstest.Carry(t, methodNotice)
	callstest.Carry(t, methodLocks)
	callstest.Carry(t, methodAdmin)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodTake),
		callstest.TargetOf(methodSettle),
		callstest.TargetOf(methodReady),
		callstest.TargetOf(methodWatch),
		callstest.TargetOf(methodNotice),
		callstest.TargetOf(methodLocks),
		callstest.TargetOf(methodAdmin),
	)
}

// recordedPeer answers calls itself, and keeps its last response.
type recordedPeer struct {
	handler  transport.Handler
	response []byte
}

func (p *recordedPeer) Handle(_ transport.Method, h transport.Handler) { p.handler = h }

func (p *recordedPeer) Call(ctx context.Context, to raft.ServerAddress, _ transport.Method, b []byte) ([]byte, error) {
	response, err := p.handler(ctx, to, b)
	p.response = response
	return response, err
}

// A token that shared the response's memory would keep all its messages for as long as one of them is unsettled.
func TestTokenOutlivesItsResponse(t *testing.T) {
	peer := &recordedPeer{}
	methodTake.Handle(peer, func(context.Context, api.ReceiveRequest) ([]api.Delivery, error) {
		return []api.Delivery{{Token: api.MessageToken("token")}}, nil
	})
	got, err := methodTake.Call(t.Context(), peer, "leader", api.ReceiveRequest{})
	clear(peer.response)
	if err != nil || len(got) != 1 || string(got[0].Token) != "token" {
		t.Errorf("got %+v; the error: %v", got, err)
	}
}

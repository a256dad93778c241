package store

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/peers/peerstest"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/wire"
)

func TestCallsKeepTheirBytes(t *testing.T) {
	type query = message[schemas.ConfigRequest]
	type reply = message[[]int]
	method := peers.JSON[query, reply](callConfig.method)
	encoded := func(tenant, nonce string, code schemas.Code) []byte {
		b := wire.PutString(nil, tenant)
		b = wire.PutString(b, nonce)
		return wire.PutInt(b, int64(code))
	}
	req := peerstest.Message[query]{
		Value:  query{header: header{tenant: "acme", nonce: "n"}, value: schemas.ConfigRequest{Subject: "s"}},
		Header: encoded("acme", "n", 0), Text: `{"Subject":"s"}`,
	}
	peerstest.Exchange(t, method, req,
		peerstest.Message[reply]{Value: reply{value: []int{1}}, Header: encoded("", "", 0), Text: `[1]`})

	refusal := reply{header: header{code: schemas.TooLarge}, text: []byte("no JSON")}
	peerstest.Exchange(t, method, req,
		peerstest.Message[reply]{Value: refusal, Header: encoded("", "", schemas.TooLarge), Text: "no JSON"})
}

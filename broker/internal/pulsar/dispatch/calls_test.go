package dispatch

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/peers/peerstest"
	"github.com/flotilla-log/flotilla/broker/wire"
)

func TestCallsKeepTheirBytes(t *testing.T) {
	tp, header := api.TopicPartition{Topic: "t", Partition: 3}, wire.PutInt(wire.PutString(nil, "t"), 3)
	for text, req := range map[string]describeRequest{`{}`: {}, `{"IfUsed":true}`: {IfUsed: true}} {
		peerstest.Exchange(t, peers.JSON[call[describeRequest], struct{}](methodDescribe),
			peerstest.Message[call[describeRequest]]{Value: call[describeRequest]{tp, req}, Header: header, Text: text},
			peerstest.Message[struct{}]{Text: `{}`})
	}
}

package kafka

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// manualAppends leaves the outcome of each append to the test.
type manualAppends struct {
	*fakeBroker
	appends chan func(api.AppendResult, error)
}

func (m manualAppends) AppendAsync(_ context.Context, _ api.AppendRequest, done func(api.AppendResult, error)) {
	m.appends <- done
}

// The partition reports the refusals in reverse order.
func TestGapBehindARefusedBatch(t *testing.T) {
	const gap, told, hidden = api.CodeOutOfOrderSequence, errOutOfOrderSequence, errNotEnoughReplicas
	for _, test := range []struct {
		name      string
		sequences []int32
		refusals  []api.Code
		want      []int16
	}{
		{"election", []int32{3, 4, 5}, []api.Code{api.CodeNotLeader, gap, gap}, []int16{errNotLeader, hidden, hidden}},
		{"too large", []int32{3, 4, 5}, []api.Code{api.CodeMessageTooLarge, gap, gap},
			[]int16{errMessageTooLarge, told, told}},
		{"too large at the retry", []int32{3, 3, 4}, []api.Code{api.CodeNotLeader, api.CodeMessageTooLarge, gap},
			[]int16{errNotLeader, errMessageTooLarge, told}},
		{"too large, then busy", []int32{3, 4, 5}, []api.Code{api.CodeMessageTooLarge, api.CodeThrottled, gap},
			[]int16{errMessageTooLarge, errRequestTimedOut, told}},
		{"too large behind an election", []int32{3, 4, 5, 4},
			[]api.Code{api.CodeNotLeader, api.CodeMessageTooLarge, gap, api.CodeMessageTooLarge},
			[]int16{errNotLeader, hidden, hidden, errMessageTooLarge}},
		{"given up", []int32{3, 4, 4}, []api.Code{api.CodeNotLeader, gap, gap}, []int16{errNotLeader, hidden, told}},
		{"returning leader", []int32{3, 9}, []api.Code{api.CodeNotLeader, gap}, []int16{errNotLeader, told}},
	} {
		m := manualAppends{newFake(), make(chan func(api.AppendResult, error), len(test.sequences))}
		_, addr := serve(t, m, Options{})
		w := dial(t, addr)
		var req *kmsg.ProduceRequest
		var appends []func(api.AppendResult, error)
		for i, sequence := range test.sequences {
			req = produceRequest(9, -1, 0, recordtest.Batch(1, 1, recordtest.Producer(7, 0, sequence)))
			w.send(req, int32(i))
			appends = append(appends, <-m.appends)
		}
		for i, done := range slices.Backward(appends) {
			done(api.AppendResult{}, api.Errorf(test.refusals[i], "refused"))
		}
		var got []int16
		for i := range appends {
			got = append(got, w.receive(req, int32(i)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the codes are %v, want %v", test.name, got, test.want)
		}
	}
}

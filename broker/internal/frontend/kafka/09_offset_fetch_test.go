package kafka

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// committedEverywhere is a broker whose groups have the offset 7 in each partition.
type committedEverywhere struct{ *fakeBroker }

func (committedEverywhere) FetchOffsets(
	_ context.Context, _ string, tps []api.TopicPartition,
) (commits []api.OffsetCommit, _ error) {
	for _, tp := range tps {
		commits = append(commits, api.OffsetCommit{TopicPartition: tp, Offset: 7})
	}
	return commits, nil
}

func TestOffsetFetchRepeatsPartitionsUpToALimit(t *testing.T) {
	_, addr := serve(t, committedEverywhere{newFake()}, Options{})
	req := &kmsg.OffsetFetchRequest{Version: 8}
	for name := range strings.FieldsSeq("g h") {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: name,
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: make([]int32, repetitionsMax)}}})
	}
	answered := 0
	for _, g := range ask[*kmsg.OffsetFetchResponse](dial(t, addr), req).Groups {
		for _, p := range g.Topics[0].Partitions {
			if p.Offset == 7 {
				answered++
			} else if p.ErrorCode != errInvalidRequest {
				t.Fatalf("%+v", p)
			}
		}
	}
	if want := len(req.Groups) + repetitionsMax; answered != want {
		t.Errorf("%d offsets, want %d", answered, want)
	}
}

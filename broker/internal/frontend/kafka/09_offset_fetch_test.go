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

// withoutCoordinator refuses to read offsets.
type withoutCoordinator struct {
	*fakeBroker
	code api.Code
}

func (b withoutCoordinator) FetchOffsets(context.Context, string, []api.TopicPartition) ([]api.OffsetCommit, error) {
	return nil, api.Errorf(b.code, "there is an election")
}

func TestOffsetFetchAsksOnlyLibrdkafkaToRetry(t *testing.T) {
	for _, c := range []struct {
		software, version string
		code              api.Code
		want              int16
	}{
		{"librdkafka", "2.8.0", api.CodeNotCoordinator, errCoordinatorLoading},
		{"confluent-kafka-python", "2.8.0-rdkafka-2.8.0", api.CodeShuttingDown, errCoordinatorLoading},
		{"librdkafka", "2.8.0", api.CodeGroupNotAuthorized, errGroupAuthorizationFailed},
		{javaClient, "4.0.0", api.CodeNotCoordinator, errNotCoordinator},
	} {
		_, addr := serve(t, withoutCoordinator{newFake(), c.code}, Options{})
		w, hello := dial(t, addr), versionsRequest(3)
		hello.ClientSoftwareName, hello.ClientSoftwareVersion = c.software, c.version
		ask[*kmsg.ApiVersionsResponse](w, hello)

		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group = 7, "g"
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}
		one := ask[*kmsg.OffsetFetchResponse](w, req)
		req.Version = 8
		req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g",
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "orders", Partitions: []int32{0}}}}}
		many := ask[*kmsg.OffsetFetchResponse](w, req).Groups[0]
		got := [...]int16{one.ErrorCode, one.Topics[0].Partitions[0].ErrorCode, many.ErrorCode,
			many.Topics[0].Partitions[0].ErrorCode}
		if got != [...]int16{c.want, c.want, c.want, c.want} {
			t.Errorf("%+v: the errors are %v", c, got)
		}
	}
}

package kafka

import (
	"cmp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/kafka/layout"
)

func TestWorstRequests(t *testing.T) {
	const elements = 20_000
	tagged := make([]kmsg.MetadataRequestTopic, elements)
	for i := range tagged {
		tagged[i].UnknownTags.Set(9, nil)
	}
	for name, req := range map[string]kmsg.Request{
		"topics without names": &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, elements)},
		"a tag for each":       &kmsg.MetadataRequest{Version: 9, Topics: tagged},
		"topics of a fetch":    &kmsg.FetchRequest{Version: 12, Topics: make([]kmsg.FetchRequestTopic, elements)},
		"partitions of a fetch": &kmsg.FetchRequest{Version: 4,
			Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, elements)}}},
		"new topics":  &kmsg.CreateTopicsRequest{Version: 5, Topics: make([]kmsg.CreateTopicsRequestTopic, elements)},
		"group names": &kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, elements)},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				body, msg := req.AppendTo(nil), kmsg.RequestForKey(req.Key())
				msg.SetVersion(req.GetVersion())
				decoded, err := layout.Measure(req.Key(), req.GetVersion(), body)
				if err := cmp.Or(err, decode(msg, body)); err != nil {
					t.Fatal(err)
				}
				return []any{msg, body}, int64(len(body)) + decoded
			})
		})
	}
}

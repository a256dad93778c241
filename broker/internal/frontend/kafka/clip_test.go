package kafka

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestErrorThatQuotesALongRequest(t *testing.T) {
	_, addr := serve(t, newFake(), Options{})
	w := dial(t, addr)
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Version, req.Groups = 6, []string{strings.Repeat("温", math.MaxInt16/3)}
	got := ask[*kmsg.DescribeGroupsResponse](w, req).Groups[0]
	want := `no group "` + strings.Repeat("温", (math.MaxInt16-len(`no group "`))/3)
	if got.ErrorCode == errNone || got.Group != req.Groups[0] || orEmpty(got.ErrorMessage) != want {
		t.Errorf("error %d, with a message of %d bytes", got.ErrorCode, len(orEmpty(got.ErrorMessage)))
	}

	// kmsg does not encode a name of this length, but other clients do.
	req.Groups = []string{"placeholder"}
	before, after, _ := strings.Cut(string(encode(req, 1)), "\x0cplaceholder")
	long := strings.Repeat("g", 40_000)
	frame := slices.Concat(binary.AppendUvarint([]byte(before), uint64(len(long)+1)), []byte(long+after))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	w.write(frame)
	if got := w.receive(req, 1).(*kmsg.DescribeGroupsResponse).Groups[0]; got.Group != long[:math.MaxInt16] {
		t.Errorf("the name has %d bytes", len(got.Group))
	}
}

func TestClippingLeavesSharedMemoryAlone(t *testing.T) {
	long := strings.Repeat("x", 40_000)
	for _, version := range []int16{8, 9} {
		partitions := []kmsg.ProduceResponseTopicPartition{{ErrorMessage: new(long)}}
		resp := &kmsg.ProduceResponse{Version: version,
			Topics: []kmsg.ProduceResponseTopic{{Topic: long, Partitions: partitions}}}
		for _, rep := range []reply{resp, refusedReply{ProduceResponse: resp}, &largeReply{ProduceResponse: resp}} {
			got := kmsg.ProduceResponse{Version: version}
			if err := got.ReadFrom(appendReply([]byte{9}, rep)[1:]); err != nil {
				t.Fatal(err)
			}
			if len(got.Topics[0].Topic) != math.MaxInt16 || len(*got.Topics[0].Partitions[0].ErrorMessage) != math.MaxInt16 {
				t.Errorf("%T is not clipped", rep)
			}
			if resp.Topics[0].Topic != long || *partitions[0].ErrorMessage != long {
				t.Fatalf("%T has changed", rep)
			}
		}
	}
}

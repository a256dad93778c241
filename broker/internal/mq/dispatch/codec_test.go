package dispatch

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func sampleBatch() batch {
	tokens := []mq.Token{{Offset: 1 << 40, Partition: 2, Turn: 3}}
	return batch{from: session{4, 5}, to: 6, number: 7, frames: []frame{{}, {
		kind: kindAttach, active: true, queue: mq.QueueID{8}, attachment: 9, term: 10, consumer: 11, number: 12, window: 13,
		refusal: &mq.Error{Refusal: mq.Locked, Text: "no"},
		registrations: []registration{{}, {
			phase: consuming, flow: flow{1, 2, 3}, groups: groupSet{4: tokens, 5: nil},
			info: mq.ConsumerInfo{Selector: "n = 1", Pull: true, Sole: true},
		}, {
			id: 14, phase: cancelling, rank: 15, unwritten: 16, window: 17, tokens: tokens,
			info: mq.ConsumerInfo{
				Owner: mq.Owner{Broker: 18, Epoch: 19, Serial: 20}, Channel: 21, Tag: "tag", Priority: -22, Prefetch: 23,
				NoAck: true, Active: true,
			},
		}},
		settlements: []settlement{{number: 24, consumer: 25, verb: mq.Reject, tokens: tokens}},
		deliveries: []mq.Delivery{{Token: tokens[0], Count: 26, Size: 27, Message: &mq.Message{
			Exchange: "x", RoutingKey: "k", Body: []byte("body"),
			Properties: mq.Properties{Present: mq.HasHeaders, Headers: mq.Table{"h": []byte{1}}},
		}}},
	}}}
}

func TestBatchRoundTrip(t *testing.T) {
	for _, want := range []batch{sampleBatch(), {frames: []frame{{}}}} {
		encoded := encodeBatch(&want, 0)
		for n := range encoded {
			if _, err := decodeBatch(encoded[:n]); err == nil {
				t.Errorf("the first %d bytes were accepted", n)
			}
		}
		got, err := decodeBatch(encoded)
		clear(encoded) // nothing may share its memory
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(encodeBatch(new(sampleBatch()), 0))
	f.Fuzz(func(t *testing.T, in []byte) {
		b, err := decodeBatch(in)
		if err != nil {
			return
		}
		encoded := encodeBatch(&b, 0)
		if again, err := decodeBatch(encoded); err != nil || !bytes.Equal(encodeBatch(&again, 0), encoded) {
			t.Fatalf("%+v changed to %+v: %v", b, again, err)
		}
	})
}

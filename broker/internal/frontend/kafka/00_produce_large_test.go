package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func holdsNoMemory(s *Server) bool {
	for _, budget := range []*server.Budget{s.responses, s.front.Memory} {
		all := budget.Clamp(math.MaxInt64)
		if free := budget.TryAcquire(all); !free {
			return false
		}
		budget.Release(all)
	}
	return true
}

// Of a request above the size limit, only the batches that are too large by themselves are refused.
func TestLargeProduceRequest(t *testing.T) {
	var log lockedBuffer
	s, addr := serve(t, newFake(),
		Options{MaxMessageBytes: 512 << 10, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	w := dial(t, addr)
	valid, huge := recordtest.Batch(1, 500<<10), recordtest.Batch(1, 2<<20)
	var next int64
	for _, version := range []int16{3, 8, 9, 12, 13} {
		req := produceRequest(version, -1, 0, valid)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: 1, Records: huge}, req.Topics[0].Partitions[0])
		req.Topics[0].Partitions[1].UnknownTags.Set(9, []byte("tag"))
		req.Topics = slices.Repeat(req.Topics, 2)
		topics := ask[*kmsg.ProduceResponse](w, req).Topics
		for i := range req.Topics {
			p := topics[i].Partitions
			if p[0].BaseOffset != next || p[1].ErrorCode != errMessageTooLarge || p[1].Partition != 1 ||
				p[2].BaseOffset != next+1 {
				t.Fatalf("version %d: %+v", version, p)
			}
			next += 2
		}
	}
	unanswered := produceRequest(9, 0, 0, valid)
	unanswered.Topics = slices.Repeat(unanswered.Topics, 4)
	w.send(unanswered, 99)
	p := ask[*kmsg.ProduceResponse](w, produceRequest(9, -1, 0, batch(t, "a"))).Topics[0].Partitions[0]
	if p.BaseOffset != next+4 {
		t.Errorf("after four batches with acks=0: %+v", p)
	}
	w.send(produceRequest(9, 0, 0, huge), 99)
	w.closed()
	eventually(t, func() bool { return holdsNoMemory(s) })
	if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "too large") {
		t.Errorf("the log: %s", log.String())
	}
}

// FuzzLargeProduce pads a body until it is above the size limit. The connection must end without a panic, and give its
// memory back.
func FuzzLargeProduce(f *testing.F) {
	const size = 2048 + requestOverhead
	for _, version := range []int16{3, 9, 13} {
		whole := body(produceRequest(version, -1, 0, recordtest.Batch(1, 10)))
		f.Add(version, whole, true)
		f.Add(version, whole[:len(whole)-20], false)
		f.Add(version, slices.Concat(whole[:16], []byte{0xff, 0xff, 0x7f}), true)
	}
	f.Fuzz(func(t *testing.T, version int16, body []byte, padded bool) {
		s := New(api.Open(newFake()), Options{Self: 1, MaxMessageBytes: 1024})
		defer s.Stop(context.Background())
		client, own := net.Pipe()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			newConn(s, api.DefaultKafkaListener, own).run()
		}()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		frame := make([]byte, 4+size)
		binary.BigEndian.PutUint32(frame, size)
		binary.BigEndian.PutUint16(frame[6:], uint16(version))
		if n := copy(frame[4+fixedHeader:], body); !padded {
			frame = frame[:4+fixedHeader+n]
		}
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		if _, err := client.Write(frame); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the request is neither read nor refused")
		}
		_ = client.Close()
		<-ended
		if !holdsNoMemory(s) {
			t.Error("memory is still charged")
		}
	})
}

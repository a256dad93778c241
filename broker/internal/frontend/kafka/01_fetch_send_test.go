package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/record"
)

const slowPoolBytes = 8 << 20

// narrowListener has small socket buffers. With wrap, it hides the socket as TLS does.
type narrowListener struct {
	net.Listener
	wrap bool
}

func (l narrowListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	err = nc.(*net.TCPConn).SetWriteBuffer(128 << 10)
	if l.wrap {
		nc = struct{ net.Conn }{nc}
	}
	return nc, err
}

// slowFetch is a response with two partitions, whose client has not begun to read.
type slowFetch struct {
	*wire
	broker  *fakeBroker
	server  *Server
	req     *kmsg.FetchRequest
	charged *chargeCounter
}

// chargeCounter adds up the bytes that a quota would charge.
type chargeCounter struct{ atomic.Int64 }

func (*chargeCounter) Before(*ops.Call) error { return nil }
func (n *chargeCounter) After(c *ops.Call)    { n.Add(int64(c.UnpaidBytes())) }

func startSlowFetch(t *testing.T, version int16, wrap bool) slowFetch {
	f := newFake()
	f.lends = true
	for i := range 30 {
		value := strings.Repeat(string(rune('A'+i)), []int{10, 30_000, 400_000}[i%3])
		tp := api.TopicPartition{Topic: "orders", Partition: int32(i % 2)}
		if _, err := f.Append(t.Context(), api.AppendRequest{TopicPartition: tp, Batch: batch(t, "", value)}); err != nil {
			t.Fatal(err)
		}
	}
	emptied := slices.Clone(f.logs[0][14][:record.HeaderSize])
	binary.BigEndian.PutUint32(emptied[8:], record.HeaderSize-12)
	binary.BigEndian.PutUint32(emptied[record.HeaderSize-4:], 0)
	f.logs[0][14] = emptied

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	charged := new(chargeCounter)
	s := New(ops.Chain(api.Open(f), charged),
		Options{Self: 1, MaxFetchBytes: slowPoolBytes, MaxResponseBytes: slowPoolBytes})
	go func() { _ = s.Serve(api.DefaultKafkaListener, narrowListener{l, wrap}) }()
	t.Cleanup(func() { s.Stop(t.Context()) })
	req := fetchRequest(version, 0, 0, 0)
	req.MaxBytes = slowPoolBytes
	req.Topics[0].Partitions[0].PartitionMaxBytes = slowPoolBytes
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 2)
	req.Topics[0].Partitions[1].Partition = 1
	w := dial(t, l.Addr().String())
	_ = w.conn.(*net.TCPConn).SetReadBuffer(128 << 10)
	w.send(req, 1)
	if _, err := io.ReadFull(w.conn, make([]byte, 8)); err != nil { // the size and the correlation ID
		t.Fatal(err)
	}
	return slowFetch{w, f, s, req, charged}
}

// reclaim fails unless the response gives up all of its memory.
func (f slowFetch) reclaim(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := f.server.responses.Acquire(ctx, slowPoolBytes); err != nil {
		t.Fatalf("the response keeps its memory: %v", err)
	}
	defer f.server.responses.Release(slowPoolBytes)
	if n := f.broker.lent.Load(); n != 0 {
		t.Fatalf("the response keeps %d reads", n)
	}
}

// unhindered returns the body that a fast client gets for the same request.
func (f slowFetch) unhindered(t *testing.T) []byte {
	f.reclaim(t)
	w := dial(t, f.conn.RemoteAddr().String())
	w.send(f.req, 1)
	head := make([]byte, 8)
	if _, err := io.ReadFull(w.conn, head); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head)-4)
	if _, err := io.ReadFull(w.conn, body); err != nil || !bytes.Contains(body, bytes.Join(f.broker.logs[1], nil)) {
		t.Fatalf("the response lacks records: %v", err)
	}
	return body
}

func TestASlowConsumerGivesUpMemoryAndGetsItsResponse(t *testing.T) {
	for version, wrap := range map[int16]bool{4: false, 12: true, 16: false} {
		f := startSlowFetch(t, version, wrap)
		once := f.charged.Load()
		for want := range slices.Chunk(f.unhindered(t), 1_500_001) {
			f.reclaim(t)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(f.conn, got); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("version %d: the response differs: %v", version, err)
			}
		}
		ask[*kmsg.MetadataResponse](f.wire, kmsg.NewPtrMetadataRequest())
		if got := f.charged.Load(); got != 2*once {
			t.Errorf("two responses of %d bytes were charged as %d", once, got)
		}
		f.reclaim(t)
	}
}

func TestAResponseOutlastsChangesThatKeepItsBatches(t *testing.T) {
	for name, change := range map[string]func(*fakeBroker){
		"the log starts inside a batch": func(b *fakeBroker) { b.starts[1] = 1 },
		"the replica has moved":         func(b *fakeBroker) { b.moved = true },
	} {
		f := startSlowFetch(t, 12, false)
		want := f.unhindered(t)
		f.reclaim(t)
		f.broker.mu.Lock()
		change(f.broker)
		f.broker.mu.Unlock()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(f.conn, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: the response differs: %v", name, err)
		}
	}
}

func TestAResponseEndsWhereTheLogHasChanged(t *testing.T) {
	for name, change := range map[string]func([][]byte) [][]byte{
		"deleted": func([][]byte) [][]byte { return nil },
		"rewritten": func(log [][]byte) [][]byte {
			log[5][len(log[5])-2]++
			return log
		},
	} {
		f := startSlowFetch(t, 12, false)
		want := f.unhindered(t)
		f.reclaim(t)
		f.broker.mu.Lock()
		f.broker.logs[1] = change(f.broker.logs[1])
		f.broker.mu.Unlock()
		if got, err := io.ReadAll(f.conn); err != nil || len(got) >= len(want) || !bytes.HasPrefix(want, got) {
			t.Errorf("%s: got %d of %d bytes, or other ones: %v", name, len(got), len(want), err)
		}
		f.reclaim(t)
	}
}

func TestAFetchBesideSlowConsumersIsSmaller(t *testing.T) {
	f := startSlowFetch(t, 12, false)
	f.reclaim(t)
	f.server.responses.Overdraw(slowPoolBytes - 2*fetchBytesMin)
	got := 0
	for _, p := range ask[*kmsg.FetchResponse](dial(t, f.conn.RemoteAddr().String()), f.req).Topics[0].Partitions {
		got += len(p.RecordBatches)
	}
	if got < fetchBytesMin || got > 2*fetchBytesMin {
		t.Errorf("the response has %d bytes, with %d free", got, 2*fetchBytesMin)
	}
}

func TestAConsumerAtTheEndPassesAFullPool(t *testing.T) {
	t.Cleanup(buggify.Suspend())
	s, addr := serve(t, newFake(), Options{})
	s.responses.Overdraw(s.opts.MaxResponseBytes)
	w := dial(t, addr)
	ask[*kmsg.ProduceResponse](w, produceRequest(9, -1, 1, batch(t, "a")))
	if p := ask[*kmsg.FetchResponse](w, fetchRequest(12, 1, 0, 0)).Topics[0].Partitions[0]; len(p.RecordBatches) == 0 {
		t.Error("the response has no records")
	}
}

func TestAFetchThatWaitsForMemoryIsChargedOnce(t *testing.T) {
	charged := new(chargeCounter)
	s, addr := serveAccess(t, ops.Chain(api.Open(newFake()), charged), Options{})
	w := dial(t, addr)
	records := batch(t, "a")
	ask[*kmsg.ProduceResponse](w, produceRequest(9, -1, 1, records))
	full := 2 * s.opts.MaxResponseBytes
	s.responses.Overdraw(full)
	defer s.responses.Reclaim(func() { s.responses.Release(full) }, 0)()
	for fetches := 1; fetches <= 2; fetches++ {
		ask[*kmsg.FetchResponse](w, fetchRequest(12, 1, 0, 0))
		if got := int(charged.Load()); got != fetches*len(records) {
			t.Errorf("%d fetches of %d bytes were charged as %d", fetches, len(records), got)
		}
	}
}

func TestAResponseKeepsItsFewComputedRecords(t *testing.T) {
	for size, want := range map[int]bool{copyBytes: true, 3 * copyBytes: false} {
		records := batch(t, strings.Repeat("a", size))
		reply := &fetchReply{version: 12, held: holding{bytes: 1}, topics: []fetchedTopic{
			{resolved: offsetstopic.Name, partitions: []fetchedPartition{{batches: [][]byte{records}}}}}}
		if reply.rereadable() != want {
			t.Errorf("a response of %d bytes can leave the pool: %t", size, !want)
		}
		f := &fetchSender{spans: spansOf(reply, [][]byte{{0}, records}), free: func() {}}
		f.drop()
		sent := make([]byte, 1+len(records))
		_, dropped := f.fill(sent)
		if dropped != nil || !bytes.Equal(sent[1:], records) {
			t.Error("the records were dropped")
		}
	}
}

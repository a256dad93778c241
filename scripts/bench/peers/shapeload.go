package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// Real clients change their batches with the server's speed, and need as much CPU as the servers. This load sends
// batches of one shape and ignores throttle times, so two systems get the same work. Any error ends it.

// shape is a load of records of 1 KiB, from one idempotent producer with a connection to each server.
type shape struct {
	shards    int
	records   int // in a batch
	width     int // batches in a request, each for another partition
	rate      int // batches per second; 0 keeps requestsInFlight on each connection
	consumers int // each reads all partitions, in a fetch session with each server
}

const requestsInFlight = 5

// Positions in a record batch.
const lengthAt, crcAt, attributesAt, lastDeltaAt, sequenceAt = 8, 17, 21, 23, 53

// shapedLoad is a shape on a topic.
type shapedLoad struct {
	shape
	topic   string
	leaders map[string][]int32 // partitions by address
	id      int64              // of the producer
	batches []int              // by partition: how many were sent

	acknowledged, consumed atomic.Int64 // batches

	mu   sync.Mutex
	took []time.Duration // until each request of the last run was acknowledged
}

func (k *kafkaClient) newShapedLoad(ctx context.Context, topic string, s shape) (*shapedLoad, error) {
	l := &shapedLoad{shape: s, topic: topic, leaders: map[string][]int32{}, batches: make([]int, s.shards)}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	m, err := request.RequestWith(ctx, k.one)
	if err != nil {
		return nil, err
	}
	addrs := map[int32]string{}
	for _, b := range m.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
	}
	for _, p := range m.Topics[0].Partitions {
		l.leaders[addrs[p.Leader]] = append(l.leaders[addrs[p.Leader]], p.Partition)
	}
	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, k.one)
	if err != nil {
		return nil, err
	}
	l.id = id.ProducerID
	return l, kerr.ErrorForCode(id.ErrorCode)
}

// run produces while more returns true. It returns when each batch is acknowledged, and each consumer has it.
func (l *shapedLoad) run(ctx context.Context, more func() bool) error {
	l.acknowledged.Store(0)
	l.consumed.Store(0)
	l.took = nil
	ctx, stop := context.WithCancelCause(ctx)
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer stop(nil)
	for addr, partitions := range l.leaders {
		for range l.consumers {
			c, err := dialKafka(ctx, addr)
			if err != nil {
				return err
			}
			ends, err := l.ends(c, partitions)
			if err != nil {
				return err
			}
			consumers.Go(func() { stop(l.consume(c, ends)) })
		}
	}
	var producers errgroup.Group
	for addr, partitions := range l.leaders {
		producers.Go(func() error { return l.produce(ctx, addr, partitions, more) })
	}
	err := producers.Wait()
	for err == nil && l.consumed.Load() != l.acknowledged.Load()*int64(l.consumers) {
		err = sleep(ctx, time.Millisecond)
	}
	return errors.Join(err, context.Cause(ctx))
}

func (l *shapedLoad) newBatch() []byte {
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: int32(l.records - 1),
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: l.id, NumRecords: int32(l.records)}
	for i := range l.records {
		r := kmsg.Record{OffsetDelta: int32(i), Key: []byte(rand.Text()[:8]), Value: make([]byte, kib)}
		_, _ = rand.Read(r.Value) // it never fails
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	b := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthAt-4))
	return b
}

// produce writes to the partitions of one server in turn.
func (l *shapedLoad) produce(ctx context.Context, addr string, partitions []int32, more func() bool) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	c, err := dialKafka(ctx, addr)
	if err != nil {
		return err
	}
	batches, model := make([]kmsg.ProduceRequestTopicPartition, min(l.width, len(partitions))), l.newBatch()
	for i := range batches {
		batches[i].Records = slices.Clone(model)
	}
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: l.topic, Partitions: batches}}}
	inFlight := make(chan time.Time, requestsInFlight-1)
	group.Go(func() error { return l.readAcknowledgements(c, inFlight) })
	group.Go(func() error {
		defer close(inFlight)
		for sent, began := 0, time.Now(); more(); sent += len(batches) {
			due := time.Now()
			if l.rate > 0 {
				due = began.Add(time.Duration(sent*len(l.leaders)) * time.Second / time.Duration(l.rate))
				time.Sleep(time.Until(due))
			}
			select {
			case inFlight <- due:
			case <-ctx.Done():
				return ctx.Err()
			}
			for i := range batches {
				l.stamp(&batches[i], partitions[(sent+i)%len(partitions)])
			}
			if err := c.send(request); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

// stamp makes a batch the next one of a partition.
func (l *shapedLoad) stamp(b *kmsg.ProduceRequestTopicPartition, partition int32) {
	b.Partition = partition
	binary.BigEndian.PutUint32(b.Records[sequenceAt:], uint32(l.batches[partition]*l.records))
	binary.BigEndian.PutUint32(b.Records[crcAt:], crc32.Checksum(b.Records[attributesAt:], castagnoli))
	l.batches[partition]++
}

func (l *shapedLoad) readAcknowledgements(c *kafkaConn, inFlight <-chan time.Time) error {
	response := &kmsg.ProduceResponse{Version: 9}
	for due := range inFlight {
		if err := c.receive(response); err != nil {
			return err
		}
		for _, p := range response.Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("producing to partition %d: %w", p.Partition, err)
			}
			l.acknowledged.Add(1)
		}
		l.mu.Lock()
		l.took = append(l.took, time.Since(due))
		l.mu.Unlock()
	}
	return nil
}

// ends returns the positions behind the last records of some partitions.
func (l *shapedLoad) ends(c *kafkaConn, partitions []int32) (positions []kmsg.FetchRequestTopicPartition, _ error) {
	asked := kmsg.ListOffsetsRequestTopic{Topic: l.topic}
	for _, p := range partitions {
		asked.Partitions = append(asked.Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	request := &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{asked}}
	response := &kmsg.ListOffsetsResponse{Version: 6}
	if err := c.call(request, response); err != nil {
		return nil, err
	}
	for _, p := range response.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return nil, fmt.Errorf("the end of partition %d: %w", p.Partition, err)
		}
		positions = append(positions, fetchPosition(p.Partition, p.Offset))
	}
	return positions, nil
}

func fetchPosition(partition int32, offset int64) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	return p
}

// consume fetches with the limits of the Java client, until the connection is closed.
func (l *shapedLoad) consume(c *kafkaConn, moved []kmsg.FetchRequestTopicPartition) error {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.ReplicaID, request.SessionEpoch = 12, -1, 0
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = 500, 1, 50<<20
	response := &kmsg.FetchResponse{Version: 12}
	for ; ; request.SessionEpoch++ {
		request.Topics = nil
		if len(moved) > 0 {
			request.Topics = []kmsg.FetchRequestTopic{{Topic: l.topic, Partitions: moved}}
		}
		if err := errors.Join(c.call(request, response), kerr.ErrorForCode(response.ErrorCode)); err != nil {
			return err
		}
		request.SessionID, moved = response.SessionID, moved[:0]
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("fetching from partition %d: %w", p.Partition, err)
				}
				if n, next := wholeBatches(p.RecordBatches); n > 0 {
					l.consumed.Add(n)
					moved = append(moved, fetchPosition(p.Partition, next))
				}
			}
		}
	}
}

// wholeBatches counts the batches, of which Kafka may cut the last one short, and returns the offset after them.
func wholeBatches(b []byte) (n, next int64) {
	for len(b) >= lengthAt+4 {
		size := lengthAt + 4 + int(binary.BigEndian.Uint32(b[lengthAt:]))
		if size > len(b) {
			break
		}
		next = int64(binary.BigEndian.Uint64(b)) + int64(binary.BigEndian.Uint32(b[lastDeltaAt:])) + 1
		n, b = n+1, b[size:]
	}
	return n, next
}

// kafkaConn is a connection without a client library. One goroutine may send while another receives.
type kafkaConn struct {
	conn    net.Conn
	reader  *bufio.Reader
	in, out []byte
}

var requestFormatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("shapes"))

// dialKafka returns a connection that lasts as long as ctx.
func dialKafka(ctx context.Context, addr string) (*kafkaConn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return &kafkaConn{conn: conn, reader: bufio.NewReader(conn)}, nil
}

func (c *kafkaConn) send(request kmsg.Request) error {
	c.out = requestFormatter.AppendRequest(c.out[:0], request, 0)
	_, err := c.conn.Write(c.out)
	return err
}

// receive needs a flexible version. The response is valid until the next call.
func (c *kafkaConn) receive(response kmsg.Response) error {
	const headerBytes = 5 // the correlation ID, and no tags
	var size [4]byte
	if _, err := io.ReadFull(c.reader, size[:]); err != nil {
		return err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	c.in = slices.Grow(c.in[:0], n)[:n]
	if _, err := io.ReadFull(c.reader, c.in); err != nil {
		return err
	}
	return response.ReadFrom(c.in[headerBytes:])
}

func (c *kafkaConn) call(request kmsg.Request, response kmsg.Response) error {
	if err := c.send(request); err != nil {
		return err
	}
	return c.receive(response)
}

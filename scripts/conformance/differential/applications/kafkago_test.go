package applications

import (
	"context"
	"fmt"
	"time"

	"github.com/segmentio/kafka-go"
)

// withKafkaGo uses all three levels of the library: Conn, Client and Reader. It has no transactions.
type withKafkaGo target

func fromKafkaGo(m kafka.Message) record {
	// The Reader also delivers transaction markers. Their values have the epoch of the coordinator.
	if len(m.Key) == 4 && m.Key[0] == 0 {
		m.Key, m.Value = fmt.Append(nil, "marker", m.Key[3]), nil
	}
	headers := each(m.Headers, func(h kafka.Header) header { return header(h) })
	return record{int64(m.Partition), m.Offset, m.Time.UnixMilli(), m.Key, m.Value, headers}
}

func toKafkaGo(r record) kafka.Message {
	headers := each(r.headers, func(h header) kafka.Header { return kafka.Header(h) })
	return kafka.Message{Key: r.key, Value: r.value, Time: time.UnixMilli(r.timestamp), Headers: headers}
}

func (l withKafkaGo) dial(ctx context.Context) (*kafka.Conn, error) {
	conn, err := kafka.DialLeader(ctx, "tcp", l.brokers[0], l.topic, 0)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(patience))
}

// client returns a client whose connections close at the end of the step.
func (l withKafkaGo) client(ctx context.Context) *kafka.Client {
	transport := &kafka.Transport{MetadataTopics: []string{l.topic}}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	return &kafka.Client{Addr: kafka.TCP(l.brokers...), Transport: transport}
}

func (l withKafkaGo) write(ctx context.Context, codec, _ string, records []record) ([]int64, error) {
	var compression kafka.Compression
	if err := compression.UnmarshalText([]byte(codec)); err != nil {
		return nil, err
	}
	conn, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_, _, first, _, err := conn.WriteCompressedMessagesAt(compression.Codec(), each(records, toKafkaGo)...)
	offsets := make([]int64, len(records))
	for i := range offsets {
		offsets[i] = first + int64(i)
	}
	return offsets, err
}

func (l withKafkaGo) reader(group string) *kafka.Reader {
	return kafka.NewReader(kafka.ReaderConfig{Brokers: l.brokers, Topic: l.topic, GroupID: group, MaxWait: time.Second})
}

func (l withKafkaGo) read(ctx context.Context, from int64, count int) ([]record, error) {
	reader := l.reader("")
	defer reader.Close()
	err := reader.SetOffset(from)
	var records []record
	for len(records) < count && err == nil {
		var m kafka.Message
		m, err = reader.ReadMessage(ctx)
		records = append(records, fromKafkaGo(m))
	}
	return records, err
}

func (l withKafkaGo) bounds(ctx context.Context) ([]int64, error) {
	conn, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	start, end, err := conn.ReadOffsets()
	return []int64{start, end}, err
}

func (l withKafkaGo) resume(ctx context.Context) ([]record, error) {
	reader := l.reader(l.topic)
	defer reader.Close()
	m, err := reader.ReadMessage(ctx) // which also commits
	return []record{fromKafkaGo(m)}, err
}

func (l withKafkaGo) commit(ctx context.Context, offset int64, metadata string) error {
	response, err := l.client(ctx).OffsetCommit(ctx, &kafka.OffsetCommitRequest{
		GroupID: l.topic, GenerationID: -1,
		Topics: map[string][]kafka.OffsetCommit{l.topic: {{Offset: offset, Metadata: metadata}}},
	})
	if err != nil {
		return err
	}
	return response.Topics[l.topic][0].Error
}

func (l withKafkaGo) committed(ctx context.Context) (int64, string, error) {
	request := &kafka.OffsetFetchRequest{GroupID: l.topic, Topics: map[string][]int{l.topic: {0}}}
	response, err := l.client(ctx).OffsetFetch(ctx, request)
	if err == nil {
		err = response.Error
	}
	if err != nil {
		return 0, "", err
	}
	found := response.Topics[l.topic][0]
	return found.CommittedOffset, found.Metadata, found.Error
}

func (l withKafkaGo) configure(ctx context.Context, name, value string) error {
	response, err := l.client(ctx).IncrementalAlterConfigs(ctx, &kafka.IncrementalAlterConfigsRequest{
		Resources: []kafka.IncrementalAlterConfigsRequestResource{{
			ResourceType: kafka.ResourceTypeTopic, ResourceName: l.topic,
			Configs: []kafka.IncrementalAlterConfigsRequestConfig{{Name: name, Value: value}},
		}},
	})
	if err != nil {
		return err
	}
	return response.Resources[0].Error
}

func (l withKafkaGo) setting(ctx context.Context, name string) (value string, err error) {
	response, err := l.client(ctx).DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{
		Resources: []kafka.DescribeConfigRequestResource{
			{ResourceType: kafka.ResourceTypeTopic, ResourceName: l.topic, ConfigNames: []string{name}},
		},
	})
	if err != nil {
		return "", err
	}
	for _, entry := range response.Resources[0].ConfigEntries {
		value += entry.ConfigValue
	}
	return value, response.Resources[0].Error
}

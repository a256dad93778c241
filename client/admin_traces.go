package client

import (
	"context"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// MessageTrace says where one message is.
type MessageTrace struct {
	// Presence is one of stored, open-transaction, behind-transaction, aborted, marker, compacted, deleted and
	// unwritten. Summary says the same in a sentence.
	Presence, Summary                               string
	LogStartOffset, LastStableOffset, HighWatermark int64
	// Transaction is the open transaction that the message is in or behind, or nil.
	Transaction *BlockingTransaction
	// Readers is sorted by kind and name.
	Readers []MessageProgress
	// Unavailable says for each source that has failed which readers are missing, and why.
	Unavailable []string
	// Omitted counts the readers that were left out because a source has more than 2,000.
	Omitted int64
}

// MessageProgress is the state of a message for one reader. A zero field is unknown, or does not apply.
type MessageProgress struct {
	ReaderRef
	// State is one of waiting, scheduled, in-flight, done, filtered, dead-lettered, expired, before-start, skipped and
	// unknown. Later releases may add states.
	State, Reason string
	// Until is when a scheduled message is due, or when a lock expires.
	Until time.Time
	// Deliveries includes one that is in flight.
	Deliveries int
	// Consumer, User and Address describe the client that has the message, and Since is when it got it. User and Address
	// need DESCRIBE on the cluster.
	Consumer, User, Address string
	Since                   time.Time
	DeadLetter              *TracedDeadLetter
}

// TracedDeadLetter is the record that a message has become in a dead-letter topic.
type TracedDeadLetter struct {
	TopicPartition
	Offset int64
	Cause  string
}

// BlockingTransaction is a transaction that is open in a partition.
type BlockingTransaction struct {
	TopicPartition
	// TransactionalID is empty if no coordinator knows the producer, or if the caller may not describe the ID.
	TransactionalID string
	ProducerID      int64
	// FirstOffset is that of the transaction's first record, and Since is when that was appended.
	FirstOffset int64
	Since       time.Time
}

// TraceMessage returns the state of a message for each reader that ListReaders would return. Unless reader is empty, it
// returns only the readers with that name. It changes nothing.
func (a *Admin) TraceMessage(
	ctx context.Context, tp TopicPartition, offset int64, reader string,
) (MessageTrace, error) {
	r, err := admin(ctx, a, "TraceMessage",
		&pb.TraceMessageRequest{Topic: tp.Topic, Partition: tp.Partition, Offset: offset, Reader: reader},
		func(cn *conn, ctx context.Context, q *pb.TraceMessageRequest) (*pb.TraceMessageResponse, error) {
			return pb.NewTracesClient(cn.cc).TraceMessage(ctx, q)
		})
	trace := MessageTrace{Presence: r.GetPresence(), Summary: r.GetSummary(), LogStartOffset: r.GetLogStartOffset(),
		LastStableOffset: r.GetLastStableOffset(), HighWatermark: r.GetHighWatermark(),
		Unavailable: r.GetUnavailable(), Omitted: r.GetOmitted()}
	if t := r.GetTransaction(); t != nil {
		trace.Transaction = new(blockingFrom(tp.Topic, t))
	}
	for _, x := range r.GetReaders() {
		p := MessageProgress{ReaderRef: ReaderRef{tp.Topic, x.Kind, x.Name}, State: x.State, Reason: x.Reason,
			Until: tracedTime(x.UntilMs), Deliveries: int(x.Deliveries), Consumer: x.Consumer, User: x.User,
			Address: x.Address, Since: tracedTime(x.SinceMs)}
		if d := x.DeadLetter; d != nil {
			p.DeadLetter = &TracedDeadLetter{TopicPartition{Topic: d.Topic, Partition: d.Partition}, d.Offset, d.Cause}
		}
		trace.Readers = append(trace.Readers, p)
	}
	return trace, err
}

func tracedTime(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func blockingFrom(topic string, t *pb.BlockingTransaction) BlockingTransaction {
	return BlockingTransaction{TopicPartition: TopicPartition{Topic: topic, Partition: t.Partition},
		TransactionalID: t.TransactionalId, ProducerID: t.ProducerId, FirstOffset: t.FirstOffset,
		Since: tracedTime(t.SinceMs)}
}

// ListBlockingTransactions returns the open transactions that keep a read_committed consumer at its positions, which
// are the next offsets to read in up to 256 partitions. Each FirstOffset is its partition's last stable offset.
func (a *Admin) ListBlockingTransactions(
	ctx context.Context, topic string, positions map[int32]int64,
) (list []BlockingTransaction, _ error) {
	r, err := admin(ctx, a, "ListBlockingTransactions",
		&pb.ListBlockingTransactionsRequest{Topic: topic, Positions: positions},
		func(
			cn *conn, ctx context.Context, q *pb.ListBlockingTransactionsRequest,
		) (*pb.ListBlockingTransactionsResponse, error) {
			return pb.NewTracesClient(cn.cc).ListBlockingTransactions(ctx, q)
		})
	for _, t := range r.GetTransactions() {
		list = append(list, blockingFrom(topic, t))
	}
	return list, err
}

package client

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// ReaderRef names a consumer group, subscription, queue or session that reads a topic.
type ReaderRef struct {
	Topic string
	// Kind is one of consumer-group, share-group, queue, subscription, pubsub-subscription, jms-subscription,
	// pulsar-subscription, pulsar-reader, kinesis-consumer, mqtt-session, mqtt-shared-subscription, stream-consumer and
	// iceberg-table. Later releases may add kinds.
	Kind string
	// Name is that of the topic for the kinds queue, jms-subscription and iceberg-table.
	Name string
}

// Reader describes a reader of a topic. A negative figure is unknown.
type Reader struct {
	ReaderRef
	Protocol string
	// Durable is set if the reader's position outlasts its connections.
	Durable bool
	Paused  bool
	// Backlog counts the unacknowledged messages, including those InFlight.
	Backlog, InFlight int64
	// OldestAge is how long the oldest message of the backlog has been in the log.
	OldestAge time.Duration
	// Clients counts the connected consumers or members.
	Clients int64
	// DeadLetterTopic is the topic to which the settings of a queue or subscription send its dead letters, if any.
	DeadLetterTopic string
	Stop            DeliveryStop
}

// ReaderList has the readers of a topic, sorted by kind and name.
type ReaderList struct {
	Readers []Reader
	// Unavailable is empty if the list is complete, apart from Omitted.
	Unavailable []UnavailableReaders
	// Omitted counts the readers that were left out because a source has more than 2,000.
	Omitted int64
}

// UnavailableReaders says why readers of some kinds, or some of their figures, are missing from a list.
type UnavailableReaders struct {
	Kinds  []string
	Reason string
}

// ListReaders returns the readers of a topic that the caller may describe, whatever their protocol. Unless name is
// empty, it returns only those with that name.
func (a *Admin) ListReaders(ctx context.Context, topic, name string) (ReaderList, error) {
	r, err := admin(ctx, a, "ListReaders", &pb.ListReadersRequest{Topic: topic, Name: name},
		func(cn *conn, ctx context.Context, q *pb.ListReadersRequest) (*pb.ListReadersResponse, error) {
			return pb.NewReadersClient(cn.cc).ListReaders(ctx, q)
		})
	list := ReaderList{Omitted: r.GetOmitted()}
	for _, x := range r.GetReaders() {
		list.Readers = append(list.Readers, Reader{ReaderRef: ReaderRef{topic, x.Kind, x.Name}, Protocol: x.Protocol,
			Durable: x.Durable, Paused: x.Paused, Backlog: orUnknown(x.Backlog), InFlight: orUnknown(x.InFlight),
			OldestAge: time.Duration(orUnknown(x.OldestAgeMs)) * time.Millisecond, Clients: orUnknown(x.Clients),
			DeadLetterTopic: x.DeadLetterTopic, Stop: stopOf(x)})
	}
	for _, u := range r.GetUnavailable() {
		list.Unavailable = append(list.Unavailable, UnavailableReaders{u.Kinds, u.Reason})
	}
	return list, err
}

// FoundReader is a result of FindReaders.
type FoundReader struct {
	ReaderRef
	// Backlog is an upper bound, or negative if it is unknown.
	Backlog int64
	Stop    DeliveryStop
}

// FoundReaders has readers of several topics, beginning with the largest backlog.
type FoundReaders struct {
	Readers []FoundReader
	// Omitted counts the readers beyond the limits of a search. A narrower search finds them.
	Omitted int64
	// IncompleteTopics counts the topics that may have further readers, which could not be listed.
	IncompleteTopics int
}

// FindReaders searches the readers of all topics that the caller may describe. text is a part of the name of the reader
// or of its topic, in any case. An empty text or kind selects all.
func (a *Admin) FindReaders(ctx context.Context, text, kind string) (FoundReaders, error) {
	r, err := admin(ctx, a, "FindReaders", &pb.ListReadersRequest{Search: &pb.ReaderSearch{Text: text, Kind: kind}},
		func(cn *conn, ctx context.Context, q *pb.ListReadersRequest) (*pb.ListReadersResponse, error) {
			return pb.NewReadersClient(cn.cc).ListReaders(ctx, q)
		})
	found := FoundReaders{Omitted: r.GetOmitted(), IncompleteTopics: int(r.GetIncompleteTopics())}
	for _, x := range r.GetReaders() {
		found.Readers = append(found.Readers,
			FoundReader{ReaderRef{x.Topic, x.Kind, x.Name}, orUnknown(x.Backlog), stopOf(x)})
	}
	return found, err
}

// ReaderHistory has series of equal length, each with its newest point last. A negative point is unknown.
type ReaderHistory struct {
	// Step is the time between two points.
	Step                 time.Duration
	Backlog, OldestAgeMs []int64
	// AcksPerSecond has, for a consumer group, the records that it commits.
	AcksPerSecond []int64
}

// ReaderHistory returns up to 720 of the newest points of a reader, which is an hour. The brokers always sample the
// readers with the largest backlogs, and any other for an hour after this call.
func (a *Admin) ReaderHistory(ctx context.Context, r ReaderRef, points int) (ReaderHistory, error) {
	req := &pb.GetReaderHistoryRequest{Topic: r.Topic, Kind: r.Kind, Name: r.Name,
		Points: int32(min(max(points, 0), math.MaxInt32))}
	resp, err := admin(ctx, a, "GetReaderHistory", req,
		func(cn *conn, ctx context.Context, q *pb.GetReaderHistoryRequest) (*pb.GetReaderHistoryResponse, error) {
			return pb.NewReadersClient(cn.cc).GetReaderHistory(ctx, q)
		})
	return ReaderHistory{Step: time.Duration(resp.GetStepMs()) * time.Millisecond, Backlog: resp.GetBacklog(),
		OldestAgeMs: resp.GetOldestAgeMs(), AcksPerSecond: resp.GetAcksPerSecond()}, err
}

func orUnknown(figure *int64) int64 {
	if figure == nil {
		return -1
	}
	return *figure
}

// ResetReader moves a reader to Earliest, Latest or AtTime in all partitions. With dryRun it only returns what would
// happen. It does not repeat an attempt that got no answer, which could skip later messages: ErrOutcomeUnknown.
//
// Like the other actions on readers, it fails with CodePolicyViolation and the reason if the kind does not support it.
func (a *Admin) ResetReader(ctx context.Context, r ReaderRef, to Position, dryRun bool) ([]OffsetReset, error) {
	reset := &pb.ReaderReset{DryRun: dryRun}
	switch to.kind {
	case posEarliest:
		reset.To = &pb.ReaderReset_Earliest{Earliest: true}
	case posLatest:
		reset.To = &pb.ReaderReset_Latest{Latest: true}
	case posTime:
		reset.To = &pb.ReaderReset_TimestampMs{TimestampMs: to.value}
	default:
		return nil, &Error{Op: "ResetReader", Code: CodeInvalidRequest, Partition: -1,
			Message: fmt.Sprintf("cannot reset a reader to %v: use the earliest or latest position, or a time", to)}
	}
	resp, err := a.alterReader(ctx, "ResetReader", r,
		&pb.AlterReaderRequest{Action: &pb.AlterReaderRequest_ResetTo{ResetTo: reset}}, dryRun)
	var out []OffsetReset
	for _, m := range resp.GetMoves() {
		out = append(out, OffsetReset{TopicPartition{r.Topic, m.Partition}, m.FromOffset, m.ToOffset})
	}
	return out, err
}

// PauseReader stops the deliveries to a queue's workers or to a subscription. Acknowledgements still work.
func (a *Admin) PauseReader(ctx context.Context, r ReaderRef) error {
	_, err := a.alterReader(ctx, "PauseReader", r,
		&pb.AlterReaderRequest{Action: &pb.AlterReaderRequest_Pause{Pause: true}}, true)
	return err
}

// ResumeReader undoes PauseReader.
func (a *Admin) ResumeReader(ctx context.Context, r ReaderRef) error {
	_, err := a.alterReader(ctx, "ResumeReader", r,
		&pb.AlterReaderRequest{Action: &pb.AlterReaderRequest_Resume{Resume: true}}, true)
	return err
}

// DeleteReader deletes a reader with its position. It does not repeat an attempt that got no answer, which could delete
// a later reader with the same name: ErrOutcomeUnknown.
func (a *Admin) DeleteReader(ctx context.Context, r ReaderRef) error {
	_, err := a.alterReader(ctx, "DeleteReader", r,
		&pb.AlterReaderRequest{Action: &pb.AlterReaderRequest_Delete{Delete: true}}, false)
	return err
}

func (a *Admin) alterReader(
	ctx context.Context, op string, r ReaderRef, q *pb.AlterReaderRequest, idempotent bool,
) (resp *pb.AlterReaderResponse, err error) {
	q.Topic, q.Kind, q.Name = r.Topic, r.Kind, r.Name
	if idempotent {
		return admin(ctx, a, op, q,
			func(cn *conn, ctx context.Context, q *pb.AlterReaderRequest) (*pb.AlterReaderResponse, error) {
				return pb.NewReadersClient(cn.cc).AlterReader(ctx, q)
			})
	}
	err = a.client.callOnce(ctx, op, func(ctx context.Context, cn *conn, once grpc.CallOption) (err error) {
		resp, err = pb.NewReadersClient(cn.cc).AlterReader(ctx, q, once)
		return err
	})
	return resp, err
}

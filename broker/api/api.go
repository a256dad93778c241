// Package api is what a broker does, as its front ends see it: plain Go types, one error type, no protocol.
//
// The gRPC services, the Kafka listener and the console are adapters on the interfaces of this package; package
// broker implements them. A front end is given an Access, which returns a Broker for each caller. It declares the part
// that it needs as a small interface of its own, and imports no other front end. All methods may be called from many
// goroutines at once.
package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// BrokerID is a broker's number (Kafka's node.id), 0 or more, chosen by whoever deploys it.
type BrokerID int32

// NoBroker stands where a broker is not known, such as the leader during an election.
const NoBroker BrokerID = -1

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// PartitionID identifies a partition for good. The IDs rise, and none is given out again: a partition that was made
// later has a higher one, also one of a topic that was deleted and made anew. 0: none, or not known.
type PartitionID uint64

// Endpoint is where clients reach a broker.
type Endpoint struct {
	ID   BrokerID
	Host string // host:port of the gRPC listener
	// Kafka has the host:port of the Kafka listeners, by name.
	Kafka map[string]string
	Rack  string
}

// DefaultKafkaListener is the name of the listener that a broker has without being told.
const DefaultKafkaListener = "PLAINTEXT"

// KafkaAddr is the address of one Kafka listener.
type KafkaAddr struct{ Listener, Addr string }

// KafkaAddrs are the addresses of all Kafka listeners, sorted by name.
func (e *Endpoint) KafkaAddrs() []KafkaAddr {
	var out []KafkaAddr
	for _, name := range slices.Sorted(maps.Keys(e.Kafka)) {
		out = append(out, KafkaAddr{name, e.Kafka[name]})
	}
	return out
}

// Broker is everything. Front ends should ask for less.
type Broker interface {
	Log
	Anywhere
	History
	Diagnosis
	Transactions
	TransactionAdmin
	Queues
	Groups
	Topics
	GroupAdmin
	Replicas
	Reassignments
	Configs
	Cluster
	Users
	Permissions
	Quotas
}

// Log appends to partitions and reads them.
type Log interface {
	// Append stores one record batch and returns when it is durable as the topic's flush setting says.
	// It keeps req.Batch. Appends to one partition whose calls do not overlap are stored in call order; to keep order
	// with calls in flight, use AppendAsync.
	Append(ctx context.Context, req AppendRequest) (AppendResult, error)
	// AppendAsync hands the batch to the partition's sequencer before it returns, so consecutive calls keep their
	// order, and calls done exactly once, on another goroutine, with the outcome. It blocks while the budget of bytes
	// in flight is used up. done must not block.
	AppendAsync(ctx context.Context, req AppendRequest, done func(AppendResult, error))
	// Fetch reads from several partitions. It returns when MinBytes are there, a partition has an error, or
	// MaxWait has passed. A small result may wait 2 ms longer for batches that are about to commit.
	// Errors of single partitions are in the results; the error is for the request as a whole.
	Fetch(ctx context.Context, req FetchRequest) ([]FetchResult, error)
	ListOffset(ctx context.Context, tp TopicPartition, pos Position) (ListedOffset, error)
	// DeleteRecords moves the log start up to before (-1: the high watermark) and returns the new one.
	DeleteRecords(ctx context.Context, tp TopicPartition, before record.Offset) (record.Offset, error)
	// InitProducer allocates a producer ID, with epoch 0.
	InitProducer(ctx context.Context) (ProducerID, error)
}

// ProducerID identifies an idempotent producer (KIP-98).
type ProducerID struct {
	ID    int64
	Epoch int16
}

// AppendRequest is one batch for one partition.
type AppendRequest struct {
	TopicPartition
	// TopicID, unless it is empty, is of the topic that the batch is meant for. Another topic of that name refuses the
	// batch: CodeUnknownTopicOrPartition.
	TopicID []byte
	// Batch is one RecordBatch v2. Base offset and leader epoch are overwritten in place.
	Batch []byte
	// Expected, if not nil, must be the partition's next offset (CodeExpectedOffsetMismatch).
	Expected *record.Offset
	// TransactionalID is that of the producer, if the batch belongs to a transaction.
	TransactionalID string
	// Registered says that the producer has called AddPartitions for this partition. Otherwise the append does that.
	Registered bool
	// SkipValidation exempts the batch from schema validation. The broker sets it for dead letters, and for messages
	// that it has validated before it joined them. A front end must never take it from a client.
	SkipValidation bool
	// ShardEpoch, unless it is 0, is that of the stream's shard that the batch is meant for. The partition refuses the
	// batch once that shard is closed, even if it holds another by then: CodePolicyViolation.
	ShardEpoch uint64
	// MaxBytes replaces a smaller max.message.bytes, for a listener that has advertised this size.
	// A front end must never take it from a client.
	MaxBytes int
	// User is whom the batch's producer ID counts for. Front ends leave it empty. It is not sent to other brokers.
	User string
	// Forward makes AppendAsync send the batch to the partition's leader, whichever broker that is, and store it at
	// most once. The batch must have no producer ID. Append and AppendAnywhere ignore the field.
	Forward bool
	// DerivedTransactionalID names the transaction of a batch without a TransactionalID, and needs no ACL. A front end
	// derives it from its client's user, and must never take it from a client. It is not sent to other brokers.
	DerivedTransactionalID string
}

// AppendResult says where a batch went.
type AppendResult struct {
	BaseOffset    record.Offset
	LogAppendTime int64 // Unix ms, -1 with CreateTime
	LogStart      record.Offset
	Duplicate     bool // appended earlier; BaseOffset is the original one (-1 if it is no longer remembered)
	LeaderEpoch   int32
}

// FetchRequest reads several partitions that this broker leads.
type FetchRequest struct {
	Partitions []FetchPartition
	MinBytes   int           // 0 and 1: return as soon as there is anything
	MaxBytes   int           // over all partitions; the first batch is returned even if larger
	MaxWait    time.Duration // 0: do not wait
	Isolation  record.Isolation
	// Local reads this broker's replicas, also those that follow. A follower returns committed records only, and may
	// lag behind its leader.
	Local bool
	// Waited, if not nil, grows by the time in which the fetch only waited.
	Waited *time.Duration
	// Rack is the consumer's rack. If it is set, a leader may answer with FetchResult.PreferredReplica, and a follower
	// in that rack may serve the fetch.
	Rack string
	// KafkaListener, if set, restricts preferred replicas to brokers that have this listener.
	KafkaListener string
	// Forward reads each partition from its leader, whichever broker that is. Each leader returns its first batch even
	// beyond MaxBytes. MinBytes, Local and Rack are ignored.
	Forward bool
	// Interrupt may be nil. A value from it ends the wait as MaxWait does, unless Forward is set.
	Interrupt <-chan struct{}
	// Wake is a second Interrupt, for a caller that watches further partitions itself. If it is not nil, the results of
	// the partitions that this broker leads have a Source.
	Wake <-chan struct{}
}

// FetchPartition is one partition of a FetchRequest.
type FetchPartition struct {
	TopicPartition
	// ID is of the partition that Offset belongs to (CodeUnknownTopicOrPartition if it is gone); 0: of the one that has
	// the name now.
	ID       PartitionID
	Offset   record.Offset
	MaxBytes int
	// LeaderOnly declines followers in spite of FetchRequest.Rack.
	LeaderOnly bool
	// MaxRecords, unless it is 0, says that the caller will use no more records, and decodes the batches itself. The
	// result may then have parts of batches in place of whole ones. It may still have more records.
	MaxRecords int
}

// FetchResult is what one partition gave.
type FetchResult struct {
	TopicPartition
	record.Read
	record.Offsets
	LeaderEpoch int32
	Err         error // an *Error
	// PreferredReplica, if not nil, is where a consumer with a rack should fetch instead. There are no records then.
	// With Err, it is the leader of LeaderEpoch, which is the last one that this broker knows.
	PreferredReplica *Endpoint
	// Follower is set if a follower in the consumer's rack answered.
	Follower bool
	// Source is the replica that answered, or nil: see FetchRequest.Wake.
	Source ChangeNotifier
}

// ChangeNotifier is the leading replica of a partition.
type ChangeNotifier interface {
	// NotifyChange calls notify once, as soon as the offsets differ from seen or the replica does not lead. It may call
	// for nothing. notify must not block. stop may be called more than once.
	NotifyChange(seen record.Offsets, notify func()) (stop func())
}

// PositionKind chooses among the ways to name an offset.
type PositionKind int8

// The kinds of Position.
const (
	PositionEarliest     PositionKind = iota + 1
	PositionLatest                    // the end of what the isolation lets a reader see
	PositionTimestamp                 // first record at or after Position.Timestamp
	PositionMaxTimestamp              // the record with the largest timestamp
)

// Position names an offset.
type Position struct {
	Kind      PositionKind
	Timestamp int64            // Unix ms
	Isolation record.Isolation // of the reader who is to begin there
}

// ListedOffset answers ListOffset. Offset is -1 if no record matches.
type ListedOffset struct {
	Offset      record.Offset
	Timestamp   int64 // of the record found, else -1
	LeaderEpoch int32
	PartitionID PartitionID // which Offset belongs to; 0 from a broker of an earlier release
	// LocalStart is the first offset on the leader's disk, and ArchivedEnd follows the last one that was uploaded to the
	// object store. Both are 0 if nothing was ever uploaded.
	LocalStart, ArchivedEnd record.Offset
}

// Topics manages topics. Every broker answers; changes are passed on to the controller. When the call returns, they are
// visible on all brokers that can be reached.
type Topics interface {
	CreateTopic(ctx context.Context, req CreateTopicRequest) (TopicDescription, error)
	DeleteTopic(ctx context.Context, req DeleteTopicRequest) error
	// AlterTopic sets and unsets settings.
	AlterTopic(ctx context.Context, req AlterTopicRequest) (TopicDescription, error)
	CreatePartitions(ctx context.Context, req CreatePartitionsRequest) (TopicDescription, error)
	// DescribeTopic asks the partitions' leaders for offsets and sizes; what cannot be learnt is -1.
	DescribeTopic(ctx context.Context, name string) (TopicDescription, error)
	ListTopics(ctx context.Context, internal bool) ([]TopicSummary, error)
}

// CreateTopicRequest asks for a topic. Zero counts mean the cluster's defaults.
type CreateTopicRequest struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Settings          map[string]string
	// Assignment, if not nil, names the brokers of each partition, the preferred leader first, instead of the counts.
	// CodeInvalidReplicaAssignment.
	Assignment   [][]BrokerID
	ValidateOnly bool
	// Objects are created atomically with the topic.
	Objects []ObjectWrite
	// AllowCollision accepts a name that differs from another topic's only in '.' and '_', which Kafka refuses.
	AllowCollision bool
	// Stream, unless it is 0, makes the partitions shards, which can be split and merged.
	Stream StreamMode `json:",omitempty"`
}

// StreamMode says who changes the shards of a stream.
type StreamMode int8

// The modes of a stream.
const (
	StreamProvisioned StreamMode = iota + 1 // clients
	StreamOnDemand                          // also the controller, by their load
)

// DeleteTopicRequest names a topic to delete.
type DeleteTopicRequest struct {
	Name string
	// ID, unless it is zero, spares a topic of that name that has another one: CodeUnknownTopicOrPartition.
	ID [16]byte
	// KeepBacklog lets the topic's subscriptions (SubscriptionTopic) drain it under the name RetainedTopic, until the
	// last one is deleted or detached. It is ignored below feature.SubscriptionLifetime.
	KeepBacklog bool `json:",omitempty"`
}

// AlterTopicRequest sets and unsets settings of a topic.
type AlterTopicRequest struct {
	Name         string
	Set          map[string]string
	Unset        []string
	ValidateOnly bool
	// Objects are writes to the topic's catalog objects.
	Objects []ObjectWrite
}

// CreatePartitionsRequest lets a topic grow to a number of partitions.
type CreatePartitionsRequest struct {
	Name  string
	Total int32
	// Assignment, if not nil, names the brokers of each new partition. CodeInvalidReplicaAssignment.
	Assignment   [][]BrokerID
	ValidateOnly bool
}

// TopicSummary is a line of a topic list.
type TopicSummary struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Internal          bool
	Queue             bool // its records are given out as messages, too
}

// TopicDescription is all about a topic.
type TopicDescription struct {
	Name              string
	ID                [16]byte
	Internal          bool
	ReplicationFactor int16
	Settings          []TopicSetting
	Partitions        []PartitionDescription
}

// TopicSetting is one setting in effect.
type TopicSetting struct {
	Key, Value    string
	IsDefault     bool // the topic does not set it
	Documentation string
	Type          ConfigType
	Source        ConfigSource
	// Synonyms are all values that there are, the one in effect first.
	Synonyms []ConfigValue
}

// PartitionDescription is all about a partition. Replicas[0] is the preferred leader.
type PartitionDescription struct {
	Partition     int32
	Leader        BrokerID
	LeaderEpoch   int32
	Replicas      []BrokerID
	Voters        []BrokerID
	LogStart      record.Offset
	HighWatermark record.Offset
	SizeBytes     int64
	// Problem is why there is no leader; empty: there is one, or its election is not over. CreateTopic and
	// CreatePartitions tell it.
	Problem string
	// Gaps are the offsets that recoveries have skipped. Count records with its method Distance.
	Gaps record.Gaps `json:"-"`
}

// Cluster tells who is there and changes it.
type Cluster interface {
	Clients
	// Metadata is this broker's view; topics nil means all that are not internal. Unknown topics are reported as such. A
	// topic that is named more than once is in the result once.
	Metadata(topics []string) Metadata
	// MetadataChanged returns a channel that is closed at the next change of what Metadata returns.
	MetadataChanged() <-chan struct{}
	// SyncMetadata brings what Metadata returns up to date with the cluster as of now, or gives up after a second. It
	// is false then: a topic that Metadata calls unknown may exist.
	SyncMetadata(ctx context.Context) bool
	// AwaitCurrent is SyncMetadata that outlasts an election. A front end calls it before it reads what it makes a change
	// of. Otherwise the change could undo one that another broker has just confirmed. CodeControllerNotAvailable.
	AwaitCurrent(ctx context.Context) error
	// TopicName finds the topic that has the ID now.
	TopicName(id [16]byte) (name string, ok bool)
	Status(ctx context.Context) (ClusterStatus, error)
	// Quorum describes the group of replicas that keeps the cluster's metadata.
	Quorum(ctx context.Context) (Quorum, error)
	// MayAlterCluster is an error if the caller may not.
	MayAlterCluster(ctx context.Context) error
	// Decommission moves everything away from a broker. CodePolicyViolation if the others cannot hold it. dryRun: it only
	// says what would be moved.
	Decommission(ctx context.Context, id BrokerID, dryRun bool) (replicasToMove int, err error)
	Recommission(ctx context.Context, id BrokerID) error
	Rebalance(ctx context.Context, dryRun bool) (RebalancePlan, error)
}

// Metadata is what clients route by.
type Metadata struct {
	ClusterID  string
	Controller BrokerID
	Brokers    []Endpoint
	Topics     []TopicMetadata
	Version    uint64
	// Level is the cluster's feature level, which says what clients may be told of; 0: this broker does not know it
	// yet.
	Level feature.Level
	// Stale says that this broker knows a leader in Topics to be doubtful. Clients must ask another broker.
	Stale bool
}

// TopicMetadata is a topic as clients see it.
type TopicMetadata struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Partitions []PartitionMetadata
	Unknown    bool
	// Denied: the caller may not know anything of it, nor whether it is there.
	Denied bool
	// KeyPartitioner is key.index.partitioner, or empty if the topic has no key index.
	KeyPartitioner string
	// Incarnation of a new topic is higher than that of all earlier topics. Unlike ID, it is the same in a mirror and in
	// a restored cluster, which keep the offsets. It is 0 in a topic that was created below feature level 10.
	Incarnation int64
}

// PartitionMetadata is a partition as clients see it.
type PartitionMetadata struct {
	Partition   int32
	ID          PartitionID
	Leader      BrokerID
	LeaderEpoch int32
	Replicas    []BrokerID // desired, the preferred leader first; while replicas move, then also those that are to go
	InSync      []BrokerID // those that vote, and whose files are there as far as is known; the broker may be away
}

// BrokerState is what the cluster thinks of a broker.
type BrokerState int8

// States of a broker, numbered as in the gRPC API.
const (
	BrokerAlive BrokerState = iota + 1
	BrokerFailed
	BrokerLeft
	BrokerDraining
	BrokerDrained
)

// BrokerStatus is a line of the cluster's status.
type BrokerStatus struct {
	ID         BrokerID
	GRPCAddr   string
	PeerAddr   string
	GossipAddr string
	// KafkaAddrs are what Kafka clients are told, by listener, sorted by name.
	KafkaAddrs    []KafkaAddr
	Rack          string
	Version       string
	State         BrokerState
	Replicas      int
	Leaders       int
	Controller    bool
	MetadataVoter bool
	// Load is nil while it is unknown.
	Load *BrokerLoad
}

// BrokerLoad is the recent traffic of a broker, including replication, and its disk use.
type BrokerLoad struct {
	BytesIn, BytesOut int64 // per second
	// DiskUsed is the size of the replicas. DiskCapacity adds the free space, and is 0 if that is unknown.
	DiskUsed, DiskCapacity int64
}

// PartitionProblem is something an operator should know of, in plain words. Without a topic, and with partition -1, it
// concerns the whole cluster.
type PartitionProblem struct {
	TopicPartition
	Problem string
}

// ClusterProblem is a problem of no partition in particular. Its text is formatted as by fmt.Sprintf.
func ClusterProblem(format string, args ...any) PartitionProblem {
	return PartitionProblem{TopicPartition{Partition: -1}, fmt.Sprintf(format, args...)}
}

// ClusterStatus is the whole at a glance.
type ClusterStatus struct {
	ClusterID  string
	Controller BrokerID
	Self       BrokerID
	Version    string
	// Level is the cluster's feature level. HeldBy are the brokers that do not support the next one, where others do.
	Level   feature.Level
	HeldBy  []BrokerID
	Brokers []BrokerStatus
	// Topics and Partitions count all, including the internal ones. The user of a tenant gets those of the tenant.
	Topics     int
	Partitions int
	Problems   []PartitionProblem
	// Warnings need attention, but do not affect the health of the cluster.
	Warnings []string
	// InternalTopics counts the Topics in which the brokers keep their own state. TenantTopics counts those of all
	// tenants but the default one. UnlistedPartitions counts the partitions of both. All are 0 for the user of a tenant.
	InternalTopics, TenantTopics, UnlistedPartitions int
}

// ListedTopics counts the topics that ListTopics shows by default.
func (s ClusterStatus) ListedTopics() int { return s.Topics - s.InternalTopics - s.TenantTopics }

// ListedPartitions counts the partitions of ListedTopics.
func (s ClusterStatus) ListedPartitions() int { return s.Partitions - s.UnlistedPartitions }

// Quorum is the group of replicas that keeps the cluster's metadata. Its leader is the controller.
type Quorum struct {
	Leader    BrokerID
	Term      uint64
	Committed uint64 // the index of the newest entry that is
	Members   []QuorumMember
}

// QuorumMember is one member of the Quorum.
type QuorumMember struct {
	Broker    BrokerID
	Voter     bool
	LastIndex int64 // -1: it does not answer
}

// ReplicaMove is one replica on its way from one broker to another.
type ReplicaMove struct {
	TopicPartition
	From, To BrokerID
}

// RebalancePlan is what Rebalance does or would do.
type RebalancePlan struct {
	Moves           []ReplicaMove
	LeaderTransfers int
}

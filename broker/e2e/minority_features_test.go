package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/explain"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantapi"
	"github.com/flotilla-log/flotilla/proto/record"
)

// This file calls the operations of features for TestEveryOperationNeedsOnlyAMajority.

func (m *majority) mirrors() {
	source := m.another()
	defer source.StopAll()
	for _, name := range []string{"kept", "dropped"} {
		source.filledTopic(name, nil)
		invokeAt(m, mirror.OpCreateMirror, mirror.Admin.CreateMirror, mirror.CreateRequest{Name: name, Topics: name,
			Source: mirror.Source{Brokers: []string{source.Broker(1).KafkaAddr()}}})
		m.Eventually("the mirror creates its topic", func() error {
			_, err := m.Broker(1).DescribeTopic(m.T.Context(), name)
			return err
		})
	}
	ref, switchover := mirror.Ref{Name: "dropped"}, mirror.PromoteRequest{Name: "kept", Switchover: true}
	invokeAt(m, mirror.OpMirrorStatus, mirror.Admin.MirrorStatus, ref)
	invokeAt(m, mirror.OpPauseMirror, mirror.Admin.PauseMirror, ref)
	invokeAt(m, mirror.OpResumeMirror, mirror.Admin.ResumeMirror, ref)
	invokeAt(m, mirror.OpPromoteMirror, mirror.Admin.PromoteMirror, mirror.PromoteRequest{Name: ref.Name, Force: true})
	invokeAt(m, mirror.OpDeleteMirror, mirror.Admin.DeleteMirror, ref)
	invokeAt(m, mirror.OpCheckPromotion, mirror.Checker.CheckPromotion, switchover)
	invokeAt(m, mirror.OpPromoteMirror, mirror.Admin.PromoteMirror, switchover)
	invokeAt(m, mirror.OpInspectMirrorSource, mirror.Peer.InspectMirrorSource,
		mirror.InspectRequest{Topics: []string{"kept"}})
}

// silentClient ignores what the broker tells a publisher or consumer.
type silentClient struct{}

func (silentClient) Deliver(mq.Consumer, []mq.Delivery) {}
func (silentClient) Cancelled(string)                   {}
func (silentClient) Stored(uint64, error)               {}
func (silentClient) Blocked(string)                     {}

func (m *majority) messaging() {
	const vhost = "shop"
	queue, exchange, scope := mq.Name{VHost: vhost, Name: "q"}, mq.Name{VHost: vhost, Name: "x"}, mq.Scope{VHost: vhost}
	invokeAt(m, mq.OpAlterVHost, mq.Topology.AlterVHost, mq.AlterVHost{VHost: mq.VHost{Name: vhost}})
	conn := invokeAt(m, mq.OpOpenConnection, mq.Topology.OpenConnection, mq.ConnectionRequest{VHost: vhost,
		Describe: func() mq.ConnectionInfo { return mq.ConnectionInfo{} }, Disconnect: func(string) {}})
	if conn == nil {
		return
	}
	defer conn.Close()
	invokeAt(m, mq.OpDeclareQueue, mq.Topology.DeclareQueue,
		mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: queue, Durable: true}})
	fanout := mq.Exchange{Name: exchange, Type: "fanout", Durable: true}
	invokeAt(m, mqadmin.OpCheckDefinition, mqadmin.Checker.CheckDefinition, any(fanout))
	invokeAt(m, mq.OpDeclareExchange, mq.Topology.DeclareExchange, mq.DeclareExchange{Exchange: fanout})
	invokeAt(m, mq.OpAlterBinding, mq.Topology.AlterBinding,
		mq.AlterBinding{Binding: mq.Binding{VHost: vhost, Source: "x", Destination: "q"}})
	invokeAt(m, mq.OpAlterPolicy, mq.Topology.AlterPolicy,
		mq.AlterPolicy{Policy: mq.Policy{Name: queue, Pattern: "q", Definition: mq.Table{"max-length": int64(9)}}})
	invokeAt(m, mq.OpAlterParameter, mq.Topology.AlterParameter, mq.AlterParameter{Parameter: mq.Parameter{
		Component: mq.VHostLimit, Name: mq.Name{VHost: vhost, Name: mq.MaxQueues}, Value: "5"}})
	message, tx := &mq.Message{Exchange: "x"}, &mq.Transaction{}
	invokeAt(m, mq.OpPreviewExchange, mq.Previewing.PreviewExchange, mq.PreviewRequest{VHost: vhost, Message: message})
	invokeAt(m, mq.OpPublish, mq.Publishing.Publish,
		mq.Publish{VHost: vhost, Message: message, Publisher: silentClient{}, Transaction: tx})
	invokeAt(m, mq.OpCommitMessages, mq.Committing.CommitMessages, mq.Commit{Transaction: tx})
	invokeAt(m, mq.OpBrowseQueue, mq.Consuming.BrowseQueue, mq.Browse{Queue: queue, Owner: conn.Owner()})
	invokeAt(m, mq.OpGetMessage, mq.Consuming.GetMessage, mq.GetMessage{Queue: queue, Owner: conn.Owner(), NoAck: true})
	invokeAt(m, mq.OpConsume, mq.Consuming.Consume,
		mq.Consume{Queue: queue, Receiver: silentClient{}, ConsumerInfo: mq.ConsumerInfo{Owner: conn.Owner(), Tag: "c"}})
	invokeAt(m, mq.OpFindQueue, mq.Finder.FindQueue, mq.FindQueue{Name: queue})
	invokeAt(m, mq.OpFindRedriveTarget, mq.Redriving.FindRedriveTarget,
		mq.RedriveQuery{From: "jobs", To: "jobs", Message: message})
	invokeAt(m, mq.OpWatchQueues, mq.Watching.WatchQueues, mq.QueueWatch{VHost: vhost, List: true})
	invokeAt(m, mq.OpDescribeTopology, mq.Topology.DescribeTopology, scope)
	invokeAt(m, mq.OpQueueStatuses, mq.Topology.QueueStatuses, scope)
	invokeAt(m, mq.OpExchangeRates, mq.Metering.ExchangeRates, scope)
	invokeAt(m, mq.OpListConnections, mq.Topology.ListConnections, scope)
	invokeAt(m, mq.OpPurgeReady, mq.Consuming.PurgeReady, mq.PurgeReady{Queue: queue})
	invokeAt(m, mq.OpDeleteQueue, mq.Topology.DeleteQueue, mq.DeleteQueue{Name: queue})
	invokeAt(m, mq.OpDeleteExchange, mq.Topology.DeleteExchange, mq.DeleteExchange{Name: exchange})
	invokeAt(m, mq.OpCloseConnection, mq.Topology.CloseConnection, mq.CloseConnection{Owner: conn.Owner()})
}

func (m *majority) mqtt() {
	session := invokeAt(m, mqtt.OpConnectMQTT, mqtt.Operations.ConnectMQTT,
		mqtt.ConnectRequest{ClientID: "c", Expiry: 3600, ReceiveMaximum: 1, Wake: func() {}, Yield: func() {}})
	if session == nil {
		return
	}
	invokeAt(m, mqtt.OpPublishMQTT, mqtt.Operations.AdmitMQTT, mqtt.Traffic{Topic: "a", Messages: 1})
	invokeAt(m, mqtt.OpDeliverMQTT, mqtt.Operations.AdmitMQTT, mqtt.Traffic{Topic: "a", Messages: 1})
	invokeAt(m, mqtt.OpPreviewMQTT, mqtt.Previewing.PreviewMQTT, mqtt.PreviewRequest{Name: "a"})
	invokeAt(m, mqtt.OpListMQTTSessions, mqtt.Operations.ListMQTTSessions, mqtt.ListRequest{})
	invokeAt(m, mqtt.OpDescribeMQTTSession, mqtt.Operations.DescribeMQTTSession, "c")
	invokeAt(m, mqtt.OpListMQTTRetained, mqtt.Operations.ListMQTTRetained, mqtt.RetainedRequest{Filter: "#"})
	invokeAt(m, mqtt.OpDeleteMQTTRetained, mqtt.Operations.DeleteMQTTRetained, mqtt.DeleteRetainedRequest{Topic: "a"})
	session.Close(mqtt.Disconnect{})
	invokeAt(m, mqtt.OpDeleteMQTTSessions, mqtt.Operations.DeleteMQTTSessions,
		mqtt.DeleteRequest{ClientIDs: []string{"c"}})
}

func (m *majority) pulsar() {
	tp := m.filledTopic("pulsar", nil)
	ref := pulsar.Ref{TopicPartition: tp, Subscription: "p"}
	invokeAt(m, pulsar.OpFindExpectedPulsarTopic, pulsar.Operations.FindExpectedPulsarTopic,
		api.TopicPartition{Topic: "later"})
	invokeAt(m, pulsar.OpExpectPulsarTopic, pulsar.Operations.ExpectPulsarTopic, api.TopicPartition{Topic: "later"})
	invokeAt(m, pulsar.OpProducePulsar, pulsar.Operations.ProducePulsar, tp)
	invokeAt(m, pulsar.OpAlterPulsarSubscription, pulsar.Operations.AlterPulsarSubscription,
		pulsar.AlterRequest{Ref: ref, Action: pulsar.Create, To: pulsar.Position{Entry: pulsar.Earliest}})
	invokeAt(m, pulsar.OpPeekPulsar, pulsar.Operations.PeekPulsar, pulsar.PeekRequest{Ref: ref})
	consumer := invokeAt(m, pulsar.OpSubscribePulsar, pulsar.Operations.SubscribePulsar,
		pulsar.SubscribeRequest{Ref: ref, Durable: true})
	if consumer != nil {
		defer consumer.Close()
	}
	invokeAt(m, pulsar.OpConsumePulsar, pulsar.Operations.ConsumePulsar, pulsar.Use{Ref: ref})
	invokeAt(m, pulsar.OpDescribePulsarTopic, pulsar.Operations.DescribePulsarTopic, tp)
	invokeAt(m, pulsar.OpPollPulsarTopic, pulsar.Polling.DescribeIfUsed, tp)
	id := invokeAt(m, pulsar.OpBeginPulsarTransaction, pulsar.Transactions.BeginPulsarTransaction,
		pulsar.BeginRequest{Timeout: time.Minute})
	invokeAt(m, pulsar.OpCheckPulsarTransaction, pulsar.Transactions.CheckPulsarTransaction, pulsar.Transaction{ID: id})
	invokeAt(m, pulsar.OpEndPulsarTransaction, pulsar.Transactions.EndPulsarTransaction,
		pulsar.EndRequest{Transaction: pulsar.Transaction{ID: id}, Commit: true})
}

func (m *majority) schemas() {
	schema := schemas.Schema{Type: schemas.Avro, Text: `"string"`}
	first := schemas.VersionRequest{Subject: "s", Version: 1}
	version := invokeAt(m, schemas.OpRegisterSchema, schemas.Registry.RegisterSchema,
		schemas.RegisterRequest{Subject: "s", Schema: schema})
	invokeAt(m, schemas.OpLookupSchema, schemas.Registry.LookupSchema,
		schemas.LookupRequest{Subject: "s", Schema: schema})
	invokeAt(m, schemas.OpCheckSchema, schemas.Registry.CheckSchema,
		schemas.CheckRequest{Subject: "s", Schema: schema, Version: 1})
	invokeAt(m, schemas.OpGetSchema, schemas.Registry.GetSchema, schemas.IDRequest{ID: version.ID})
	invokeAt(m, schemas.OpGetSchemaVersion, schemas.Registry.GetSchemaVersion, first)
	invokeAt(m, schemas.OpSchemaReferrers, schemas.Registry.SchemaReferrers, first)
	invokeAt(m, schemas.OpAlterSchemaConfig, schemas.Registry.AlterSchemaConfig,
		schemas.AlterConfigRequest{Subject: "s", Set: schemas.Config{Level: schemas.Full}})
	invokeAt(m, schemas.OpSchemaConfig, schemas.Registry.SchemaConfig, schemas.ConfigRequest{Subject: "s"})
	invokeAt(m, schemas.OpResolveSubject, schemas.Resolver.ResolveSubject, schemas.ResolveRequest{Name: "s"})
	invokeAt(m, schemas.OpListSubjects, schemas.Registry.ListSubjects, schemas.ListRequest{})
	invokeAt(m, schemas.OpListSchemas, schemas.Registry.ListSchemas, schemas.ListRequest{})
	invokeAt(m, schemas.OpExportSchemas, schemas.Exporter.ExportSchemas, schemas.ExportRequest{})
	invokeAt(m, schemas.OpDeleteSchemas, schemas.Registry.DeleteSchemas, schemas.DeleteRequest{Subject: "s"})
}

// streams covers Kinesis streams, the streams of single keys, and Kafka Streams.
func (m *majority) streams() {
	m.call(ops.CreateTopic, api.CreateTopicRequest{Name: "stream", Partitions: 1, Stream: api.StreamProvisioned})
	invokeAt(m, shard.OpAlterStream, shard.Operations.AlterStream,
		shard.AlterRequest{Name: "stream", Action: shard.Resize, Count: 2})
	invokeAt(m, shard.OpDescribeStream, shard.Operations.DescribeStream,
		shard.DescribeRequest{Name: "stream", Current: true})

	m.call(ops.CreateTopic, api.CreateTopicRequest{Name: "keys", Settings: map[string]string{"key.index": "true"}})
	key := keys.Ref{Topic: "keys", Key: []byte("k")}
	invokeAt(m, keys.OpAppendKey, keys.Operations.AppendKey,
		keys.AppendRequest{Ref: key, Last: new(record.Offset(-1)), Records: []record.Record{{Value: []byte("v")}}})
	invokeAt(m, keys.OpReadKey, keys.Operations.ReadKey, keys.ReadRequest{Ref: key})

	invokeAt(m, streamsgroup.OpHeartbeat, streamsgroup.Operations.StreamsHeartbeat, streamsgroup.Heartbeat{
		MemberRef: api.MemberRef{Group: "app", MemberID: "a"}, RebalanceTimeout: time.Minute, Process: new("p"),
		Owned:    &streamsgroup.Assignment{},
		Topology: &streamsgroup.Topology{Subtopologies: []streamsgroup.Subtopology{{ID: "0", Sources: []string{"keys"}}}}})
	invokeAt(m, streamsgroup.OpDescribe, streamsgroup.Operations.DescribeStreamsGroup, "app")
}

func (m *majority) readers() {
	tp := m.filledTopic("read", map[string]string{"queue": "true"})
	m.call(ops.CommitOffsets, api.MemberRef{Group: "r", Generation: -1}, []api.OffsetCommit{{TopicPartition: tp}})
	invokeAt(m, readers.OpListReaders, readers.Operations.ListReaders, readers.ListRequest{Topic: tp.Topic})
	invokeAt(m, readers.OpFindReaders, readers.Operations.FindReaders, readers.FindRequest{})
	invokeAt(m, readers.OpAlterReader, readers.Operations.AlterReader, readers.AlterRequest{Topic: tp.Topic,
		Kind: readers.ConsumerGroup, Name: "r", Action: readers.Reset, To: api.Position{Kind: api.PositionLatest}})
	invokeAt(m, readers.OpReaderHistory, readers.Operations.ReaderHistory,
		readers.HistoryRequest{Topic: tp.Topic, Kind: readers.ConsumerGroup, Name: "r"})
	invokeAt(m, readers.OpDescribeInputs, readers.Operations.DescribeInputs, readers.InputsRequest{Topic: tp.Topic})
	invokeAt(m, readers.OpListStops, readers.Operations.ListStops,
		readers.StopsRequest{Refs: []api.QueueRef{{Queue: tp.Topic}}})
	invokeAt(m, readers.OpListConcerns, readers.Operations.ListConcerns, readers.ConcernsRequest{})
	invokeAt(m, readers.OpListQueueRefs, readers.Operations.ListQueueRefs, readers.QueuesRequest{})
	invokeAt(m, readers.OpMeasureQueues, readers.Operations.MeasureQueues,
		readers.FiguresRequest{Refs: []api.QueueRef{{Queue: tp.Topic}}})
	invokeAt(m, listing.OpMeasureTopics, listing.Measurer.MeasureTopics,
		listing.MeasureRequest{Topics: []string{tp.Topic}})
	invokeAt(m, readers.OpTraceMessage, readers.Tracer.TraceMessage, readers.TraceRequest{TopicPartition: tp})
	invokeAt(m, readers.OpListBlockers, readers.Tracer.ListBlockers, readers.BlockersRequest{Topic: tp.Topic})
	invokeAt(m, readers.OpListHolders, readers.Tracer.ListHolders, readers.HoldersRequest{Topic: tp.Topic})
	invokeAt(m, listing.OpPageTopics, listing.Operations.PageTopics, listing.Range{})
	invokeAt(m, listing.OpPageSubscriptions, listing.Operations.PageSubscriptions, listing.Range{})
	invokeAt(m, hotspots.OpDescribeLoad, hotspots.Operations.DescribeLoad, tp.Topic)
	invokeAt(m, hotspots.OpListHotTopics, hotspots.Operations.ListHotTopics, struct{}{})

	offsets := offsetstopic.Ref{Topic: coordinators.Topic}
	invokeAt(m, offsetstopic.OpDescribe, offsetstopic.Operations.DescribeOffsetsTopic,
		offsetstopic.DescribeRequest{Ref: offsets, Create: true})
	end := invokeAt(m, offsetstopic.OpList, offsetstopic.Operations.ListOffsetsTopic,
		offsetstopic.ListRequest{Ref: offsets, Position: api.Position{Kind: api.PositionLatest}})
	invokeAt(m, offsetstopic.OpFetch, offsetstopic.Operations.FetchOffsetsTopic,
		offsetstopic.FetchRequest{Ref: offsets, Partitions: []offsetstopic.FetchPartition{{Offset: end.Offset}}})
}

func (m *majority) connections() {
	conn, err := amqp.Dial(m.AMQPURL(2))
	if err != nil {
		m.T.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	invokeAt(m, clients.OpListProducers, clients.Operations.ListProducers, clients.ProducersRequest{Topic: "t"})
	list := invokeAt(m, clients.OpListConnections, clients.Operations.ListClientConnections,
		clients.ListRequest{Address: conn.LocalAddr().String()})
	for _, c := range list.Connections {
		invokeAt(m, clients.OpCloseConnection, clients.Operations.CloseClientConnection, clients.CloseRequest{ID: c.ID})
	}
}

func (m *majority) tables() {
	ref := tables.Ref{Topic: "rows"}
	m.filledTopic(ref.Topic, map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "1000"})
	m.Eventually("the table has rows", func() error {
		table := invokeAt(m, tables.OpDescribeTable, tables.Operations.DescribeTable, ref)
		if table.Rows == 0 {
			return fmt.Errorf("it is %+v", table)
		}
		return nil
	})
	invokeAt(m, tables.OpListTables, tables.Operations.ListTables, tables.ListRequest{})
	invokeAt(m, tables.OpLoadTable, tables.Operations.LoadTable, ref)
	invokeAt(m, tables.OpResumeTable, tables.Operations.ResumeTable, ref)
	invokeAt(m, tables.OpReconvertTable, tables.Operations.ReconvertTable, ref)
	invokeAt(m, tables.OpDropTable, tables.Operations.DropTable, tables.DropRequest{Ref: ref})
}

func (m *majority) backups() {
	invokeAt(m, storage.OpTakeOwnership, storage.Repairer.TakeOwnershipWith, storage.OwnershipRequest{Force: true})
	kept := invokeAt(m, storage.OpCreateBackup, storage.Admin.CreateBackup, storage.CreateRequest{})
	invokeAt(m, storage.OpVerifyBackup, storage.Admin.VerifyBackup, storage.BackupID(kept.ID))
	invokeAt(m, storage.OpRestoreTopic, storage.Repairer.RestoreTopicFrom,
		storage.RestoreRequest{Backup: kept.ID, Topic: "records", NewTopic: "restored"})
	m.Produce("restored", 0, "a")
	invokeAt(m, storage.OpResumeRetention, storage.Admin.ResumeRetention, storage.ResumeRequest{})
	invokeAt(m, storage.OpListBackups, storage.Admin.ListBackups, struct{}{})
	invokeAt(m, storage.OpListBackupProgress, storage.Reporter.ListBackupProgress, struct{}{})
	invokeAt(m, storage.OpDescribeStorage, storage.Admin.DescribeStorage, struct{}{})
	invokeAt(m, storage.OpDescribeTopicStorage, storage.Admin.DescribeTopicStorage, "restored")
	m.Eventually("the restore ends", func() error {
		if inside(m.Broker(1)).Route.Metadata.Latest().Topic("restored").Origin.Pending {
			return errors.New("the topic depends on its backup")
		}
		return nil
	})
	// A broker that is down now has to copy the topic from the others.
	invokeAt(m, storage.OpDeleteBackup, storage.Admin.DeleteBackup, storage.BackupID(kept.ID))
	invokeAt(m, recovery.OpLastRecovery, recovery.History.LastRecovery, struct{}{})
}

// secured uses another cluster, because tenants need TLS.
func (m *majority) secured() {
	dir := newAuthority(m.T.(*testing.T))
	other := m.another(func(cfg *broker.Config) {
		cfg.TLSDir = filepath.Join(dir, fmt.Sprint(cfg.ID))
		cfg.SuperUsers = append(cfg.SuperUsers, brokers...)
	})
	defer other.StopAll()
	other.caller.Principal = brokers[0]
	other.security()
	other.accounts()
}

func (m *majority) accounts() {
	invokeAt(m, mqadmin.OpChangeUser, mqadmin.Users.ChangeUser,
		mqadmin.UserChange{Name: "bob", Create: true, Password: &mqadmin.Password{Text: "a long password"}})
	invokeAt(m, mqadmin.OpListUsers, mqadmin.Users.ListUsers, "")
	invokeAt(m, mqadmin.OpIdentify, mqadmin.Users.Identify, "bob")
	m.try(explain.OpExplainAccess, func(ctx context.Context, b api.Broker) error {
		_, err := explain.Access(ctx, b, explain.Request{User: "bob", Operation: "read", Resource: "topic", Name: "t"})
		return err
	})
	invokeAt(m, tenantapi.OpCreateTenant, tenantapi.Admin.CreateTenant, tenancy.CreateRequest{Name: "acme"})
	invokeAt(m, tenantapi.OpAlterTenant, tenantapi.Admin.AlterTenant,
		tenancy.AlterRequest{Name: "acme", Admin: "root", Credentials: someCredentials()})
	invokeAt(m, tenantapi.OpListTenants, tenantapi.Admin.ListTenants, struct{}{})
	invokeAt(m, tenantapi.OpDeleteTenant, tenantapi.Admin.DeleteTenant,
		tenancy.DeleteRequest{Name: "acme", Force: true})
}

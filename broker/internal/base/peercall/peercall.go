// Package peercall is the table of the methods that brokers call on one another. It gives each method its number on the
// wire and its name in errors and logs. The package that serves a method declares its messages, as a calls.Method.
//
// A number never changes and is never reused, because brokers of different releases run side by side. A new method
// takes any free number, and an entry in names. A method that is no longer served keeps both.
package peercall

// The metadata group. Brokers of feature level 2 and below know only the JSON forms.
const (
	MetadataProposeJSON   = 0x0100
	MetadataProgressJSON  = 0x0101
	MetadataPledgeJSON    = 0x0102
	MetadataBootstrapJSON = 0x0103
	MetadataPropose       = 0x0104
	MetadataProgress      = 0x0105
	MetadataPledge        = 0x0106
	MetadataBootstrap     = 0x0107
	MetadataSync          = 0x0213
	MetadataReadIndex     = 0x0A20
)

// Brokers and their administration.
const (
	BrokerProblems = 0x0202
	BrokerElect    = 0x0203
	BrokerClients  = 0x0204
	BrokerStopping = 0x0205
	BrokerHistory  = 0x0211
	BrokerDiagnose = 0x0212
	BrokerClock    = 0x0214
	BrokerHealth   = 0x0215
	BrokerStatus   = 0x0216
	BrokerStalls   = 0x021D
	SecretsKeys    = 0x02E0
	BrokerAddress  = 0x0970
	BrokerRelay    = 0x0974
	BrokerRelayed  = 0x0975
	BrokerHears    = 0x0976
	BrokerLeader   = 0x0977
	LoadReport     = 0x0A40
	LoadUsage      = 0x0A00
	LoadPressure   = 0x0A01
)

// The connections and producers of all protocols.
const (
	ClientsList      = 0x0E60
	ClientsClose     = 0x0E61
	ClientsProducers = 0x0E62
)

// Iceberg tables.
const TablesConvert = 0x0F00

// Replicas.
const (
	ReplicasStatus  = 0x0300
	ReplicasDigests = 0x0301
	ReplicasCondemn = 0x0302
	ReplicasAges    = 0x0303
	ReplicasFiles   = 0x0304
	ReplicasChunk   = 0x0305
	ReplicasScrub   = 0x0306
)

// Records, keys and shards.
const (
	RecordsListOffset    = 0x0200
	RecordsAppend        = 0x0206
	RecordsFetch         = 0x0210
	RecordsLease         = 0x0220
	RecordsAppendBatches = 0x0740
	RecordsGather        = 0x0741
	RecordsWatch         = 0x0742
	KeysRead             = 0x0A60
	KeysAppend           = 0x0A61
	ShardsEpoch          = 0x0900
)

// Consumer groups and transactions.
const (
	GroupsAdmin          = 0x0201
	TransactionsRegister = 0x0207
	TransactionsMark     = 0x0208
	TransactionsAdmin    = 0x0209
)

// Queues.
const (
	QueuesTake      = 0x020A
	QueuesSettle    = 0x020B
	QueuesReady     = 0x020C
	QueuesAdmin     = 0x020D
	QueuesPositions = 0x020E
	QueuesLocks     = 0x0218
	QueuesInherit   = 0x0A41
	QueuesWatch     = 0x0AA0
	QueuesNotice    = 0x0AA1
)

// Messaging: exchanges, bindings, consumers and their transactions.
const (
	RoutingPoll          = 0x0400
	RoutingSnapshot      = 0x0401
	RoutingSubmit        = 0x0402
	RoutingBarrier       = 0x0403
	MessagingQueues      = 0x0410
	MessagingRegister    = 0x0411
	MessagingConnections = 0x0412
	MessagingDisconnect  = 0x0413
	MessagingUsage       = 0x0414
	MessagingDispatch    = 0x0420
	MessagingStatus      = 0x0421
	MessagingPurge       = 0x0422
	MessagingStreams     = 0x0430
	MessagingAppend      = 0x0440
	MessagingEnqueue     = 0x0441
	MessagingBrowse      = 0x0800
	MessagingTxnInit     = 0x0840
	MessagingTxnEnd      = 0x0841
	MessagingTxnAppend   = 0x0842
	MessagingTxnPrepare  = 0x0843
)

// The message rates of exchanges and streams.
const (
	RatesExchanges = 0x0450
	RatesStreams   = 0x0451
)

// Storage, backups and mirrors.
const (
	BackupStep      = 0x0520
	BackupHoldsLock = 0x0521
	StorageReport   = 0x0540
	ReclaimFetches  = 0x0B00
	ReclaimDelete   = 0x0B01
	MirrorSurvey    = 0x0600
	MirrorSync      = 0x0601
)

// What follows a recovery from a lost quorum.
const (
	RecoveryReconcile = 0x0DC0
	ShardsRepair      = 0x0DC1
)

// Tenants.
const (
	TenantsUsage   = 0x0640
	TenantsSecured = 0x0641
	TenantsClients = 0x0658
)

// The schema registry.
const (
	SchemasRegister    = 0x0700
	SchemasLookup      = 0x0701
	SchemasCheck       = 0x0702
	SchemasSchema      = 0x0703
	SchemasVersion     = 0x0704
	SchemasReferrers   = 0x0705
	SchemasSubjects    = 0x0706
	SchemasList        = 0x0707
	SchemasDelete      = 0x0708
	SchemasConfig      = 0x0709
	SchemasAlterConfig = 0x070A
	SchemasRefresh     = 0x070B
	SchemasExport      = 0x070C
	SchemasCopy        = 0x070D
	SchemasShare       = 0x070E
	SchemasClaim       = 0x070F
)

// MQTT.
const (
	MQTTBatch         = 0x0880
	MQTTPoll          = 0x0881
	MQTTRetained      = 0x0882
	MQTTBase          = 0x0883
	MQTTRetainedPages = 0x0884
	MQTTList          = 0x0885
	MQTTDelete        = 0x0886
	MQTTStored        = 0x0887
	MQTTTally         = 0x0888
	MQTTLease         = 0x0889
	MQTTSearch        = 0x088A
	MQTTDescribe      = 0x088F
)

// Mirrors of MQTT's state.
const (
	MQTTExport = 0x08A0
	MQTTImport = 0x08A1
)

// The search for an MQTT subscriber.
const (
	MQTTStoredSubscriber = 0x0890
	MQTTLiveSubscriber   = 0x0891
)

// Pulsar.
const (
	PulsarAlter    = 0x0940
	PulsarDescribe = 0x0941
	PulsarSkipTo   = 0x0942
	PulsarExpected = 0x0943
	PulsarTxnBegin = 0x0950
	PulsarTxnLook  = 0x0951
	PulsarTxnEnd   = 0x0952
)

// The readers of topics.
const (
	ReadersEstimate = 0x0C40
	ReadersMeasure  = 0x0C41
	ReadersMQTT     = 0x0C42
	ReadersFigures  = 0x0C43
	ReadersStalls   = 0x0C4E
	ReadersHistory  = 0x0C4F
)

// Recovery from a lost quorum.
const (
	RecoveryProbe   = 0x0D80
	RecoverySurvey  = 0x0D81
	RecoveryBan     = 0x0D82
	RecoveryPrepare = 0x0D83
)

// Traces of messages, and previews of their routes.
const (
	TraceQueues        = 0x0C70
	TraceTransactions  = 0x0C71
	TracePulsar        = 0x0C72
	TraceMQTT          = 0x0C73
	TraceHolders       = 0x0C74
	TraceStreams       = 0x0C75
	TraceStoredMatches = 0x0C76
	TraceLiveMatches   = 0x0C77
)

// The state inside partitions that mirrors copy.
const (
	MirrorQueues    = 0x0660
	MirrorProducers = 0x0661
	MirrorPulsar    = 0x0662
)

// The simulation of large clusters. No broker serves this method.
const (
	SimulationSync = 0x0A21
)

// names has an entry for each method, so a duplicate number is a duplicate key, which does not compile.
var names = map[uint16]string{
	MetadataProposeJSON:   "metadata.propose-json",
	MetadataProgressJSON:  "metadata.progress-json",
	MetadataPledgeJSON:    "metadata.pledge-json",
	MetadataBootstrapJSON: "metadata.bootstrap-json",
	MetadataPropose:       "metadata.propose",
	MetadataProgress:      "metadata.progress",
	MetadataPledge:        "metadata.pledge",
	MetadataBootstrap:     "metadata.bootstrap",
	MetadataSync:          "metadata.sync",
	MetadataReadIndex:     "metadata.read-index",
	BrokerProblems:        "broker.problems",
	BrokerElect:           "broker.elect",
	BrokerClients:         "broker.clients",
	BrokerStopping:        "broker.stopping",
	BrokerHistory:         "broker.history",
	BrokerDiagnose:        "broker.diagnose",
	BrokerClock:           "broker.clock",
	BrokerHealth:          "broker.health",
	BrokerStatus:          "broker.status",
	BrokerStalls:          "broker.stalls",
	BrokerAddress:         "broker.address",
	BrokerRelay:           "broker.relay",
	BrokerRelayed:         "broker.relayed",
	BrokerHears:           "broker.hears",
	BrokerLeader:          "broker.leader",
	ClientsList:           "clients.list",
	ClientsClose:          "clients.close",
	ClientsProducers:      "clients.producers",
	TablesConvert:         "tables.convert",
	LoadReport:            "load.report",
	LoadUsage:             "load.usage",
	LoadPressure:          "load.pressure",
	ReplicasStatus:        "replicas.status",
	ReplicasDigests:       "replicas.digests",
	ReplicasCondemn:       "replicas.condemn",
	ReplicasAges:          "replicas.ages",
	ReplicasFiles:         "replicas.files",
	ReplicasChunk:         "replicas.chunk",
	ReplicasScrub:         "replicas.scrub",
	RecordsListOffset:     "records.list-offset",
	RecordsAppend:         "records.append",
	RecordsFetch:          "records.fetch",
	RecordsLease:          "records.lease",
	RecordsAppendBatches:  "records.append-batches",
	RecordsGather:         "records.gather",
	RecordsWatch:          "records.watch",
	KeysRead:              "keys.read",
	KeysAppend:            "keys.append",
	RecoveryReconcile:     "recovery.reconcile",
	ShardsRepair:          "shards.repair",
	ShardsEpoch:           "shards.epoch",
	GroupsAdmin:           "groups.admin",
	TransactionsRegister:  "transactions.register",
	TransactionsMark:      "transactions.mark",
	TransactionsAdmin:     "transactions.admin",
	QueuesTake:            "queues.take",
	QueuesSettle:          "queues.settle",
	QueuesReady:           "queues.ready",
	QueuesAdmin:           "queues.admin",
	QueuesPositions:       "queues.positions",
	QueuesLocks:           "queues.locks",
	QueuesInherit:         "queues.inherit",
	QueuesWatch:           "queues.watch",
	QueuesNotice:          "queues.notice",
	RoutingPoll:           "routing.poll",
	RoutingSnapshot:       "routing.snapshot",
	RoutingSubmit:         "routing.submit",
	RoutingBarrier:        "routing.barrier",
	MessagingQueues:       "messaging.queues",
	MessagingRegister:     "messaging.register",
	MessagingConnections:  "messaging.connections",
	MessagingDisconnect:   "messaging.disconnect",
	MessagingUsage:        "messaging.usage",
	MessagingDispatch:     "messaging.dispatch",
	MessagingStatus:       "messaging.status",
	MessagingPurge:        "messaging.purge",
	MessagingStreams:      "messaging.streams",
	MessagingAppend:       "messaging.append",
	MessagingEnqueue:      "messaging.enqueue",
	MessagingBrowse:       "messaging.browse",
	MessagingTxnInit:      "messaging.txn-init",
	MessagingTxnEnd:       "messaging.txn-end",
	MessagingTxnAppend:    "messaging.txn-append",
	MessagingTxnPrepare:   "messaging.txn-prepare",
	RatesExchanges:        "rates.exchanges",
	RatesStreams:          "rates.streams",
	BackupStep:            "backup.step",
	BackupHoldsLock:       "backup.holds-lock",
	StorageReport:         "storage.report",
	ReclaimFetches:        "reclaim.fetches",
	ReclaimDelete:         "reclaim.delete",
	SecretsKeys:           "secrets.keys",
	MirrorSurvey:          "mirror.survey",
	MirrorSync:            "mirror.sync",
	MirrorQueues:          "mirror.queues",
	MirrorProducers:       "mirror.producers",
	MirrorPulsar:          "mirror.pulsar",
	TenantsUsage:          "tenants.usage",
	TenantsSecured:        "tenants.secured",
	TenantsClients:        "tenants.clients",
	SchemasRegister:       "schemas.register",
	SchemasLookup:         "schemas.lookup",
	SchemasCheck:          "schemas.check",
	SchemasSchema:         "schemas.schema",
	SchemasVersion:        "schemas.version",
	SchemasReferrers:      "schemas.referrers",
	SchemasSubjects:       "schemas.subjects",
	SchemasList:           "schemas.list",
	SchemasDelete:         "schemas.delete",
	SchemasConfig:         "schemas.config",
	SchemasAlterConfig:    "schemas.alter-config",
	SchemasRefresh:        "schemas.refresh",
	SchemasExport:         "schemas.export",
	SchemasCopy:           "schemas.copy",
	SchemasShare:          "schemas.share",
	SchemasClaim:          "schemas.claim",
	MQTTBatch:             "mqtt.batch",
	MQTTPoll:              "mqtt.poll",
	MQTTRetained:          "mqtt.retained",
	MQTTBase:              "mqtt.base",
	MQTTRetainedPages:     "mqtt.retained-pages",
	MQTTList:              "mqtt.list",
	MQTTDelete:            "mqtt.delete",
	MQTTStored:            "mqtt.stored",
	MQTTTally:             "mqtt.tally",
	MQTTLease:             "mqtt.lease",
	MQTTSearch:            "mqtt.search",
	MQTTDescribe:          "mqtt.describe",
	ReadersEstimate:       "readers.estimate",
	ReadersMeasure:        "readers.measure",
	ReadersFigures:        "readers.figures",
	ReadersHistory:        "readers.history",
	ReadersStalls:         "readers.stalls",
	MQTTStoredSubscriber:  "mqtt.stored-subscriber",
	MQTTExport:            "mqtt.export",
	MQTTImport:            "mqtt.import",
	MQTTLiveSubscriber:    "mqtt.live-subscriber",
	ReadersMQTT:           "readers.mqtt",
	TraceQueues:           "trace.queues",
	TraceTransactions:     "trace.transactions",
	TracePulsar:           "trace.pulsar",
	TraceMQTT:             "trace.mqtt",
	TraceHolders:          "trace.holders",
	TraceStreams:          "trace.streams",
	TraceStoredMatches:    "trace.stored-matches",
	TraceLiveMatches:      "trace.live-matches",
	PulsarAlter:           "pulsar.alter",
	PulsarDescribe:        "pulsar.describe",
	PulsarSkipTo:          "pulsar.skip-to",
	PulsarExpected:        "pulsar.expected",
	PulsarTxnBegin:        "pulsar.txn-begin",
	PulsarTxnLook:         "pulsar.txn-look",
	PulsarTxnEnd:          "pulsar.txn-end",
	RecoveryProbe:         "recovery.probe",
	RecoverySurvey:        "recovery.survey",
	RecoveryBan:           "recovery.ban",
	RecoveryPrepare:       "recovery.prepare",
	SimulationSync:        "simulation.sync",
}

// Name returns the name of a method, such as "records.append".
func Name[Number ~uint16](number Number) string {
	if name, known := names[uint16(number)]; known {
		return name
	}
	return "an unlisted method"
}

// Package peercall is the table of the methods that brokers call on one another. It gives each method its number on the
// wire and its name in errors and logs. The package that serves a method declares its messages, as a calls.Method.
//
// A number never changes and is never reused, because brokers of different releases run side by side. A new method
// takes any number that is not in the table. The line of a method that is no longer served stays, with _ as its name.
package peercall

import (
	"fmt"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// The metadata group. Brokers of feature level 2 and below know only the JSON forms.
var (
	MetadataProposeJSON   = define(0x0100, "metadata.propose-json")
	MetadataProgressJSON  = define(0x0101, "metadata.progress-json")
	MetadataPledgeJSON    = define(0x0102, "metadata.pledge-json")
	MetadataBootstrapJSON = define(0x0103, "metadata.bootstrap-json")
	MetadataPropose       = define(0x0104, "metadata.propose")
	MetadataProgress      = define(0x0105, "metadata.progress")
	MetadataPledge        = define(0x0106, "metadata.pledge")
	MetadataBootstrap     = define(0x0107, "metadata.bootstrap")
	MetadataSync          = define(0x0213, "metadata.sync")
	MetadataReadIndex     = define(0x0A20, "metadata.read-index")
)

// Brokers and their administration.
var (
	BrokerProblems = define(0x0202, "broker.problems")
	BrokerElect    = define(0x0203, "broker.elect")
	BrokerClients  = define(0x0204, "broker.clients")
	BrokerStopping = define(0x0205, "broker.stopping")
	BrokerHistory  = define(0x0211, "broker.history")
	BrokerDiagnose = define(0x0212, "broker.diagnose")
	BrokerClock    = define(0x0214, "broker.clock")
	BrokerAddress  = define(0x0970, "broker.address")
	LoadReport     = define(0x0A40, "load.report")
	LoadUsage      = define(0x0A00, "load.usage")
)

// Replicas.
var (
	ReplicasStatus  = define(0x0300, "replicas.status")
	ReplicasDigests = define(0x0301, "replicas.digests")
	ReplicasCondemn = define(0x0302, "replicas.condemn")
	ReplicasAges    = define(0x0303, "replicas.ages")
	ReplicasFiles   = define(0x0304, "replicas.files")
	ReplicasChunk   = define(0x0305, "replicas.chunk")
	ReplicasScrub   = define(0x0306, "replicas.scrub")
)

// Records, keys and shards.
var (
	RecordsListOffset    = define(0x0200, "records.list-offset")
	RecordsAppend        = define(0x0206, "records.append")
	RecordsFetch         = define(0x0210, "records.fetch")
	RecordsLease         = define(0x0220, "records.lease")
	RecordsAppendBatches = define(0x0740, "records.append-batches")
	RecordsGather        = define(0x0741, "records.gather")
	RecordsWatch         = define(0x0742, "records.watch")
	KeysRead             = define(0x0A60, "keys.read")
	KeysAppend           = define(0x0A61, "keys.append")
	ShardsEpoch          = define(0x0900, "shards.epoch")
)

// Consumer groups and transactions.
var (
	GroupsAdmin          = define(0x0201, "groups.admin")
	TransactionsRegister = define(0x0207, "transactions.register")
	TransactionsMark     = define(0x0208, "transactions.mark")
	TransactionsAdmin    = define(0x0209, "transactions.admin")
)

// Queues.
var (
	QueuesTake      = define(0x020A, "queues.take")
	QueuesSettle    = define(0x020B, "queues.settle")
	QueuesReady     = define(0x020C, "queues.ready")
	QueuesAdmin     = define(0x020D, "queues.admin")
	QueuesPositions = define(0x020E, "queues.positions")
	QueuesLocks     = define(0x0218, "queues.locks")
	QueuesInherit   = define(0x0A41, "queues.inherit")
	QueuesWatch     = define(0x0AA0, "queues.watch")
	QueuesNotice    = define(0x0AA1, "queues.notice")
)

// Messaging: exchanges, bindings, consumers and their transactions.
var (
	RoutingPoll          = define(0x0400, "routing.poll")
	RoutingSnapshot      = define(0x0401, "routing.snapshot")
	RoutingSubmit        = define(0x0402, "routing.submit")
	RoutingBarrier       = define(0x0403, "routing.barrier")
	MessagingQueues      = define(0x0410, "messaging.queues")
	MessagingRegister    = define(0x0411, "messaging.register")
	MessagingConnections = define(0x0412, "messaging.connections")
	MessagingDisconnect  = define(0x0413, "messaging.disconnect")
	MessagingDispatch    = define(0x0420, "messaging.dispatch")
	MessagingStatus      = define(0x0421, "messaging.status")
	MessagingPurge       = define(0x0422, "messaging.purge")
	MessagingAppend      = define(0x0440, "messaging.append")
	MessagingEnqueue     = define(0x0441, "messaging.enqueue")
	MessagingBrowse      = define(0x0800, "messaging.browse")
	MessagingTxnInit     = define(0x0840, "messaging.txn-init")
	MessagingTxnEnd      = define(0x0841, "messaging.txn-end")
	MessagingTxnAppend   = define(0x0842, "messaging.txn-append")
	MessagingTxnPrepare  = define(0x0843, "messaging.txn-prepare")
)

// Storage, backups and mirrors.
var (
	BackupStep      = define(0x0520, "backup.step")
	BackupHoldsLock = define(0x0521, "backup.holds-lock")
	StorageReport   = define(0x0540, "storage.report")
	ReclaimFetches  = define(0x0B00, "reclaim.fetches")
	ReclaimDelete   = define(0x0B01, "reclaim.delete")
	MirrorSurvey    = define(0x0600, "mirror.survey")
	MirrorSync      = define(0x0601, "mirror.sync")
)

// Tenants.
var (
	TenantsUsage   = define(0x0640, "tenants.usage")
	TenantsSecured = define(0x0641, "tenants.secured")
	TenantsClients = define(0x0658, "tenants.clients")
)

// The schema registry.
var (
	SchemasRegister    = define(0x0700, "schemas.register")
	SchemasLookup      = define(0x0701, "schemas.lookup")
	SchemasCheck       = define(0x0702, "schemas.check")
	SchemasSchema      = define(0x0703, "schemas.schema")
	SchemasVersion     = define(0x0704, "schemas.version")
	SchemasReferrers   = define(0x0705, "schemas.referrers")
	SchemasSubjects    = define(0x0706, "schemas.subjects")
	SchemasList        = define(0x0707, "schemas.list")
	SchemasDelete      = define(0x0708, "schemas.delete")
	SchemasConfig      = define(0x0709, "schemas.config")
	SchemasAlterConfig = define(0x070A, "schemas.alter-config")
	SchemasRefresh     = define(0x070B, "schemas.refresh")
	SchemasExport      = define(0x070C, "schemas.export")
	SchemasCopy        = define(0x070D, "schemas.copy")
	SchemasShare       = define(0x070E, "schemas.share")
	SchemasClaim       = define(0x070F, "schemas.claim")
)

// MQTT.
var (
	MQTTBatch         = define(0x0880, "mqtt.batch")
	MQTTPoll          = define(0x0881, "mqtt.poll")
	MQTTRetained      = define(0x0882, "mqtt.retained")
	MQTTBase          = define(0x0883, "mqtt.base")
	MQTTRetainedPages = define(0x0884, "mqtt.retained-pages")
	MQTTList          = define(0x0885, "mqtt.list")
	MQTTDelete        = define(0x0886, "mqtt.delete")
	MQTTStored        = define(0x0887, "mqtt.stored")
)

// Pulsar.
var (
	PulsarAlter    = define(0x0940, "pulsar.alter")
	PulsarDescribe = define(0x0941, "pulsar.describe")
	PulsarSkipTo   = define(0x0942, "pulsar.skip-to")
)

// The simulation of large clusters. No broker serves this method.
var (
	SimulationSync = define(0x0A21, "simulation.sync")
)

var names = map[transport.Method]string{}

// define enters a method in the table. A duplicate number panics at start-up, which fails every test of the broker.
func define(number transport.Method, name string) transport.Method {
	if other, taken := names[number]; taken {
		panic(fmt.Sprintf("peercall: %s and %s have the same number, %#04x", other, name, uint16(number)))
	}
	names[number] = name
	return number
}

// Name returns the name of a method, such as "records.append".
func Name(number transport.Method) string {
	if name, known := names[number]; known {
		return name
	}
	return "an unlisted method"
}

package kafka

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	keyProduce      int16 = 0
	keyFetch        int16 = 1
	keyJoinGroup    int16 = 11
	keySyncGroup    int16 = 14
	keyHandshake    int16 = 17
	keyAPIs         int16 = 18
	keyCreateTopics int16 = 19
	keyDeleteTopics int16 = 20
	keyAuthenticate int16 = 36

	keyCreatePartitions int16 = 37
	keyShareFetch       int16 = 78
)

// reply is an answer that can be put into bytes. Every kmsg.Response is one.
type reply interface {
	IsFlexible() bool
	AppendTo([]byte) []byte
}

// request is one request of a connection.
type request struct {
	header
	conn *conn
	msg  kmsg.Request
	size int // bytes received
	// decoded is the size of msg in bytes.
	decoded int64
	came    time.Time
	// charged is how many bytes the request holds of memory, which is its user's share.
	memory  *server.Budget
	charged int64
	// large is set in place of msg for a request that is read batch by batch. Each batch then is a request, and skipped
	// counts the bytes that were cut from it.
	large   *largeProduce
	skipped int
	// buffer is the memory of a produce request, to be reused. It becomes nil if a partition gets a part of it.
	buffer []byte
	// committed is closed when an offset commit has its outcome.
	committed chan struct{}
	// unframed is set for a step of an unframed login, and is closed when the step has its outcome.
	unframed chan struct{}
}

// entry is one API.
type entry struct {
	key, min, max int16
	since         feature.Level // ApiVersions lists the API from this feature level on
	life          life
	handle        func(*service, context.Context, *request) reply
}

// life says when a request is given up.
type life int8

const (
	// writes: a request that changes something is carried out, also if its client has gone. It ends when a graceful
	// stop has run out of time.
	writes life = iota
	// reads: a request that only reads also ends when its client has gone.
	reads
	// waits: a request that waits for something to happen also ends when the server begins to stop.
	waits
)

// on makes the entry of an API from its lowest and highest version and its handler. The entry's life is writes, unless
// reading or waiting change it. A nil reply closes the connection.
func on[Req kmsg.Request](min, max int16, handle func(*service, context.Context, *request, Req) reply) entry {
	var zero Req
	return entry{key: zero.Key(), min: min, max: max, handle: func(s *service, ctx context.Context, r *request) reply {
		return handle(s, ctx, r, r.msg.(Req))
	}}
}

// waiting marks an entry as one that may wait.
func waiting(e entry) entry {
	e.life = waits
	return e
}

// from marks an entry as one that ApiVersions lists from a feature level on.
func from(l feature.Level, e entry) entry {
	e.since = l
	return e
}

// reading marks an entry as one that changes nothing.
func reading(e entry) entry {
	e.life = reads
	return e
}

// apis is the table of what is served, by key. ApiVersions tells it to clients. kmsg knows all versions in it.
var apis map[int16]entry

// The table refers to the handlers, and the handler of ApiVersions refers to the table. Go refuses such a cycle in the
// initializer of a variable.
func init() {
	apis = table(
		// Produce has no handler here: conn.handle calls produce. Versions 0 to 2 carry the old message formats, and
		// are answered with UNSUPPORTED_VERSION per partition. They are listed because some clients take a broker
		// without them for an ancient one.
		entry{key: keyProduce, min: 0, max: 13},
		waiting(on(4, 18, (*service).fetch)),
		reading(on(1, 11, (*service).listOffsets)),
		reading(on(0, 13, (*service).metadata)),
		on(1, 10, (*service).offsetCommit),
		reading(on(1, 10, (*service).offsetFetch)),
		reading(on(0, 6, (*service).findCoordinator)),
		waiting(on(0, 9, (*service).joinGroup)),
		on(0, 4, (*service).heartbeat),
		on(0, 5, (*service).leaveGroup),
		waiting(on(0, 5, (*service).syncGroup)),
		reading(on(0, 6, (*service).describeGroups)),
		reading(on(0, 5, (*service).listGroups)),
		reading(on(0, 1, (*service).saslHandshake)),
		reading(on(0, 5, (*service).apiVersions)),
		on(0, 7, (*service).createTopics),
		on(0, 6, (*service).deleteTopics),
		on(0, 2, (*service).deleteRecords),
		on(0, 5, (*service).initProducerID),
		reading(on(0, 4, (*service).offsetForLeaderEpoch)),
		from(feature.Transactions, on(0, 3, (*service).addPartitionsToTxn)),
		from(feature.Transactions, on(0, 4, (*service).addOffsetsToTxn)),
		from(feature.Transactions, on(0, 5, (*service).endTxn)),
		from(feature.Transactions, on(1, 2, (*service).writeTxnMarkers)),
		from(feature.Transactions, on(0, 6, (*service).txnOffsetCommit)),
		reading(on(0, 3, (*service).describeACLs)),
		on(0, 3, (*service).createACLs),
		on(0, 3, (*service).deleteACLs),
		reading(on(0, 4, (*service).describeConfigs)),
		on(0, 2, (*service).alterConfigs),
		on(0, 2, (*service).alterReplicaLogDirs),
		reading(on(0, 5, (*service).describeLogDirs)),
		reading(on(0, 2, (*service).saslAuthenticate)),
		on(0, 3, (*service).createPartitions),
		on(0, 3, (*service).deleteGroups),
		on(0, 2, (*service).electLeaders),
		on(0, 1, (*service).incrementalAlterConfigs),
		on(0, 1, (*service).alterPartitionAssignments),
		reading(on(0, 0, (*service).listPartitionReassignments)),
		on(0, 0, (*service).offsetDelete),
		from(feature.Quotas, reading(on(0, 1, (*service).describeQuotas))),
		from(feature.Quotas, on(0, 1, (*service).alterQuotas)),
		reading(on(0, 0, (*service).describeUsers)),
		on(0, 0, (*service).alterUsers),
		reading(on(0, 2, (*service).describeQuorum)),
		on(0, 2, (*service).updateFeatures),
		reading(on(0, 2, (*service).describeCluster)),
		reading(on(0, 0, (*service).describeProducers)),
		from(feature.ConsumerProtocol, on(0, 1, (*service).consumerGroupHeartbeat)),
		from(feature.ConsumerProtocol, reading(on(0, 1, (*service).consumerGroupDescribe))),
		from(feature.Transactions, reading(on(0, 0, (*service).describeTransactions))),
		from(feature.Transactions, reading(on(0, 2, (*service).listTransactions))),
		on(0, 0, (*service).unregisterBroker),
		reading(on(0, 1, (*service).listConfigResources)),
		reading(on(0, 0, (*service).describeTopicPartitions)),
		from(feature.ShareGroups, on(1, 1, (*service).shareGroupHeartbeat)),
		from(feature.ShareGroups, reading(on(1, 1, (*service).shareGroupDescribe))),
		from(feature.ShareGroups, waiting(on(1, 2, (*service).shareFetch))),
		from(feature.ShareGroups, on(1, 2, (*service).shareAcknowledge)),
		from(feature.ShareGroups, reading(on(0, 1, (*service).describeShareGroupOffsets))),
		from(feature.ShareGroups, on(0, 0, (*service).alterShareGroupOffsets)),
		from(feature.ShareGroups, on(0, 0, (*service).deleteShareGroupOffsets)),
		from(feature.StreamsGroups, on(0, 1, (*service).streamsGroupHeartbeat)),
		from(feature.StreamsGroups, reading(on(0, 1, (*service).streamsGroupDescribe))),
	)
}

func table(entries ...entry) map[int16]entry {
	m := make(map[int16]entry, len(entries))
	for _, e := range entries {
		m[e.key] = e
	}
	return m
}

// apiKeys lists the APIs that a cluster of a feature level serves, for ApiVersions.
func apiKeys(level feature.Level) []kmsg.ApiVersionsResponseApiKey {
	var out []kmsg.ApiVersionsResponseApiKey
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		if apis[key].since > level {
			continue
		}
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = key, apis[key].min, apis[key].max
		out = append(out, k)
	}
	return out
}

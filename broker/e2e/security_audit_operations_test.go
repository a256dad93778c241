package e2e

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// notAdministrative are the operations that only read, or that applications call to exchange messages. Those that only
// describe something need no entry.
const notAdministrative = `
AddGroup AddPartitions Append AppendAnywhere AppendAsync AppendKey AuthorizedOperations AutoCreateTopics AwaitCurrent
BeginPulsarTransaction BrowseMessages BrowseQueue Busy CheckDefinition CheckPulsarTransaction CheckSchema
CommitMessages CommitOffsets CommitTransactionOffsets ConnectMQTT Consume ConsumePulsar ConsumerHeartbeat DeliverMQTT
DescribeLocks Diagnose EndPulsarTransaction EndTransaction ExportSchemas Fetch FetchAnywhere FetchOffsetsTopic
FindRedriveTarget GetMessage GetSchema GetSchemaVersion Heartbeat Identify InitProducer InitTransactions JoinAndSync
JoinGroup LastRecovery ListHotTopics ListMQTTRetained ListProducers ListTenants LoadTable LookupSchema MayAlterCluster
MetadataChanged OpenConnection PeekPulsar ProducePulsar Producers Publish PublishMQTT ReadKey ReceiveMessages
ReceiveShared SchemaReferrers SendMessages SettleMessages StreamsHeartbeat SubscribePulsar SyncGroup SyncMetadata
Throttled WatchQueues
`

// notInChangesByListener says why an audited operation or a listener has no request in changesByListener.
var notInChangesByListener = map[string]string{
	"ConsoleAction":      "TestEveryAction covers the console",
	"console":            "the same",
	"SwitchMirrorSource": "only the brokers of another cluster call it",
	"iceberg":            "it changes nothing",
	"mqtt":               "it has no administrative requests",
	"stomp":              "it changes only its client's destinations, with the operations of AMQP",
	"openwire":           "the same",
	"pulsar":             "it changes only its client's topics and subscriptions, with the operations of pulsar-http",
}

// changesByListener has a line "OPERATION METHOD TARGET BODY" for each request, in an order in which all succeed. The
// method AWS names an action, and CALL an entry of calledChanges. TestEveryChangeIsAudited has the rest of gRPC and
// Kafka.
var changesByListener = map[string]string{
	"grpc": `
LeaveGroup CALL remove-by-id
LeaveGroup CALL remove-by-instance`,
	"kafka": `LeaveGroup CALL remove-over-kafka`,
	"amqp":  `DeclareQueue CALL declare`,
	"http":  `CreateTopic POST /v1/topics {"name":"web"}`,
	"sqs": `
CreateTopic AWS CreateQueue {"QueueName":"jobs"}
AlterTopic AWS TagQueue {"QueueUrl":"jobs","Tags":{"a":"b"}}
Redrive AWS StartMessageMoveTask {"SourceArn":"arn:aws:sqs:us-east-1:000000000000:orders"}
PurgeQueue AWS PurgeQueue {"QueueUrl":"jobs"}
DeleteTopic AWS DeleteQueue {"QueueUrl":"jobs"}`,
	"kinesis": `
CreateTopic AWS CreateStream {"StreamName":"k","ShardCount":1}
AlterTopic AWS IncreaseStreamRetentionPeriod {"StreamName":"k","RetentionPeriodHours":48}
AlterStream AWS SplitShard {"StreamName":"k","ShardToSplit":"shardId-000000000000",` +
		`"NewStartingHashKey":"9"}
DeleteTopic AWS DeleteStream {"StreamName":"k"}`,
	"pubsub": `
CreateTopic PUT /v1/projects/p/topics/news {}
AlterGroup PUT /v1/projects/p/subscriptions/reader {"topic":"projects/p/topics/news"}
SeekQueue POST /v1/projects/p/subscriptions/reader:seek {"time":"2020-01-01T00:00:00Z"}
DropSubscription DELETE /v1/projects/p/subscriptions/reader
DeleteTopic DELETE /v1/projects/p/topics/news`,
	"registry": `
RegisterSchema POST /subjects/s/versions {"schema":"\"int\""}
AlterSchemaConfig PUT /config/s {"compatibility":"FULL"}
DeleteSchemas DELETE /subjects/s`,
	"rabbitmq-http": `
AlterVHost PUT /api/vhosts/v
ChangeUser PUT /api/users/bob {"password":"hunter2","tags":""}
ChangeUser PUT /api/permissions/v/bob {"configure":"","write":"","read":""}
AlterPolicy PUT /api/policies/v/p {"pattern":"x","definition":{"max-length":1}}
AlterParameter PUT /api/vhost-limits/v/max-queues {"value":5}
DeclareQueue PUT /api/queues/v/q {"durable":true}
DeclareExchange PUT /api/exchanges/v/e {"type":"fanout"}
AlterBinding POST /api/bindings/v/e/e/q/q {}
PurgeReady DELETE /api/queues/v/q/contents
DeleteExchange DELETE /api/exchanges/v/e
DeleteQueue DELETE /api/queues/v/q
CloseConnection DELETE /api/connections/username/broker-1`,
	"pulsar-http": `
AlterNamespace PUT /admin/v2/namespaces/public/n
CreateTopic PUT /admin/v2/persistent/public/n/t/partitions 1
AlterPulsarSubscription PUT /admin/v2/persistent/public/n/t/subscription/s
CreatePartitions POST /admin/v2/persistent/public/n/t/partitions 2
DeleteTopic DELETE /admin/v2/persistent/public/n/t/partitions?force=true`,
}

var calledChanges = map[string]func(*securedBroker){
	"remove-by-id": func(s *securedBroker) { s.must(s.admin.RemoveMemberByID(s.t.Context(), "a", s.joinStatic("a"))) },
	"remove-by-instance": func(s *securedBroker) {
		s.joinStatic("b")
		s.must(s.admin.RemoveMember(s.t.Context(), "b", "static"))
	},
	"remove-over-kafka": func(s *securedBroker) {
		s.joinStatic("c")
		askTLS(s.t, s.Cluster, s.adminTLS, &kmsg.LeaveGroupRequest{Version: 3, Group: "c",
			Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("static")}}})
	},
	"declare": func(s *securedBroker) { // the management API closes this connection
		conn, err := amqp091.DialTLS_ExternalAuth("amqps://"+s.Broker(1).Addr("amqp"), s.adminTLS.Clone())
		s.must(err)
		s.t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		s.must(err)
		_, err = ch.QueueDeclare("declared", true, false, false, false, nil)
		s.must(err)
	},
}

func (s *securedBroker) joinStatic(group string) (member string) {
	s.Eventually("a member joins", func() error {
		if _, err := s.Broker(1).FindCoordinator(s.t.Context(), group); err != nil {
			return err
		}
		joined, err := s.Broker(1).JoinAndSync(s.t.Context(), api.NativeJoinRequest{Topics: []string{"orders"},
			MemberRef: api.MemberRef{Group: group, InstanceID: "static", Generation: -1}, SessionTimeout: 5 * time.Minute})
		member = joined.MemberID
		return err
	})
	return member
}

// changesOf returns the fields of a listener's lines.
func changesOf(listener string) (changes [][]string) {
	for line := range strings.Lines(strings.TrimSpace(changesByListener[listener])) {
		changes = append(changes, append(strings.Fields(line), ""))
	}
	return changes
}

func TestEveryOperationIsAuditedOrExcused(t *testing.T) {
	requested := slices.Concat(slices.Collect(maps.Values(administration)),
		slices.Collect(maps.Keys(notInChangesByListener)))
	for _, p := range frontend.All {
		if (changesByListener[p.Name] == "") == (notInChangesByListener[p.Name] == "") {
			t.Errorf("the listener %s needs an entry either in changesByListener or in notInChangesByListener", p.Name)
		}
		for _, change := range changesOf(p.Name) {
			requested = append(requested, change[0])
		}
	}
	for _, op := range ops.Declared() {
		describes := op.Permission == api.OpDescribe || op.Permission == api.OpDescribeConfigs
		excused := !op.Audited && (describes || slices.Contains(strings.Fields(notAdministrative), op.Name))
		if excused == slices.Contains(requested, op.Name) {
			t.Errorf("%s needs either a request whose audit event is checked, or an entry in notAdministrative", op.Name)
		}
	}
}

func TestEveryListenerAuditsItsChanges(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	s := startSecuredBroker(t, func(cfg *broker.Config) {
		cfg.AuditLog = path
		for _, p := range frontend.All[2:] { // gRPC and Kafka have addresses
			if err := cfg.SetOption(p.AddrOption(), "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		}
	})
	s.CreateTopic("failing", 1, 1, "queue", "true", "queue.dead.letter.topic", "orders")
	askTLS(t, s.Cluster, s.adminTLS, &kmsg.LeaveGroupRequest{Group: "voluntary", MemberID: s.joinStatic("voluntary")})
	for _, p := range frontend.All {
		seen := 0
		for _, change := range changesOf(p.Name) {
			s.requestChange(p, change[1], change[2], change[3])
			s.Eventually(fmt.Sprint("the audit event of ", p.Name, change), func() error {
				events, err := auditLog(path)
				for i := seen; i < len(events); i++ {
					e := events[i]
					byCaller := e.Listener == p.Listener && e.Principal == "User:broker-1"
					if e.Kind == audit.Change && e.Action == change[0] && e.Outcome == "OK" && byCaller {
						seen = i + 1
						return nil
					}
				}
				return errors.Join(err, fmt.Errorf("the log ends with %+v", events[max(0, len(events)-3):]))
			})
		}
	}
	events, err := auditLog(path)
	s.must(err)
	if text := fmt.Sprint(events); strings.Contains(text, "hunter2") || strings.Contains(text, "voluntary") {
		t.Errorf("the log has a password, or a member that has left by itself: %s", text)
	}
}

func (s *securedBroker) requestChange(p *server.Protocol, method, target, body string) {
	header := http.Header{"Content-Type": {"application/json"}}
	switch method {
	case "CALL":
		calledChanges[target](s)
		return
	case "AWS":
		header = awsjson.Service(p.Name).Header(target)
		method, target = http.MethodPost, "/"
	}
	req, err := http.NewRequestWithContext(s.t.Context(), method, "https://"+s.Broker(1).Addr(p.Name)+target,
		strings.NewReader(body))
	s.must(err)
	req.Header = header
	resp, err := (&http.Transport{TLSClientConfig: s.adminTLS, DisableKeepAlives: true}).RoundTrip(req)
	s.must(err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		s.t.Fatalf("%s: %s %s %s: %s %s, %v", p.Name, method, target, body, resp.Status, text, err)
	}
}

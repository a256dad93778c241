package conformance

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// toolClasses are the main classes of Kafka's command line tools, by the names of the scripts that start them.
var toolClasses = map[string]string{
	"kafka-acls":                      "org.apache.kafka.tools.AclCommand",
	"kafka-broker-api-versions":       "org.apache.kafka.tools.BrokerApiVersionsCommand",
	"kafka-client-metrics":            "org.apache.kafka.tools.ClientMetricsCommand",
	"kafka-cluster":                   "org.apache.kafka.tools.ClusterTool",
	"kafka-configs":                   "org.apache.kafka.tools.ConfigCommand",
	"kafka-console-consumer":          "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"kafka-console-producer":          "org.apache.kafka.tools.ConsoleProducer",
	"kafka-console-share-consumer":    "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"kafka-consumer-groups":           "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-consumer-perf-test":        "org.apache.kafka.tools.ConsumerPerformance",
	"kafka-delegation-tokens":         "org.apache.kafka.tools.DelegationTokenCommand",
	"kafka-delete-records":            "org.apache.kafka.tools.DeleteRecordsCommand",
	"kafka-e2e-latency":               "org.apache.kafka.tools.EndToEndLatency",
	"kafka-features":                  "org.apache.kafka.tools.FeatureCommand",
	"kafka-get-offsets":               "org.apache.kafka.tools.GetOffsetShell",
	"kafka-groups":                    "org.apache.kafka.tools.GroupsCommand",
	"kafka-leader-election":           "org.apache.kafka.tools.LeaderElectionCommand",
	"kafka-log-dirs":                  "org.apache.kafka.tools.LogDirsCommand",
	"kafka-metadata-quorum":           "org.apache.kafka.tools.MetadataQuorumCommand",
	"kafka-producer-perf-test":        "org.apache.kafka.tools.ProducerPerformance",
	"kafka-reassign-partitions":       "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
	"kafka-replica-verification":      "org.apache.kafka.tools.ReplicaVerificationTool",
	"kafka-share-consumer-perf-test":  "org.apache.kafka.tools.ShareConsumerPerformance",
	"kafka-share-groups":              "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"kafka-streams-application-reset": "org.apache.kafka.tools.StreamsResetter",
	"kafka-streams-groups":            "org.apache.kafka.tools.streams.StreamsGroupCommand",
	"kafka-topics":                    "org.apache.kafka.tools.TopicCommand",
	"kafka-transactions":              "org.apache.kafka.tools.TransactionsCommand",
	"kafka-verifiable-consumer":       "org.apache.kafka.tools.VerifiableConsumer",
	"kafka-verifiable-producer":       "org.apache.kafka.tools.VerifiableProducer",
	"kafka-verifiable-share-consumer": "org.apache.kafka.tools.VerifiableShareConsumer",
}

// toolCalls are calls of the tools, one after the other on one cluster, and what they have to print. BROKERS and DIR
// stand for the brokers' addresses and a folder for files, OFFSET for the start of an open transaction, and KEYS for
// the result of offsetsTopicKeys.
var toolCalls = []struct{ call, stdin, want string }{
	{"kafka-topics --bootstrap-server BROKERS --create --topic orders --partitions 3 --replication-factor 3", "",
		"Created topic orders"},
	{"kafka-topics --bootstrap-server BROKERS --list", "", "(?m)^orders$"},
	{"kafka-topics --bootstrap-server BROKERS --describe --topic orders", "", `PartitionCount: 3\s+ReplicationFactor: 3`},
	{"kafka-topics --bootstrap-server BROKERS --alter --topic orders --partitions 4", "", ""},
	{"kafka-topics --bootstrap-server BROKERS --describe --under-replicated-partitions", "", ""},
	{"kafka-console-producer --bootstrap-server BROKERS --topic orders", "one\ntwo\nthree\n", ""},
	{"kafka-console-consumer --bootstrap-server BROKERS --topic orders --from-beginning --max-messages 3 --timeout-ms " +
		"30000 --group old", "", "Processed a total of 3 messages"},
	{"kafka-console-consumer --bootstrap-server BROKERS --topic orders --from-beginning --max-messages 3 --timeout-ms " +
		"30000 --group new --command-property group.protocol=consumer", "", "Processed a total of 3 messages"},
	{"kafka-console-consumer --bootstrap-server BROKERS --topic __consumer_offsets --from-beginning --timeout-ms 30000 " +
		"--max-messages KEYS --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter", "",
		`"topic":"orders","partition":\d}},"value":{"version":3,"data":{"offset":\d`},
	{"kafka-console-consumer --bootstrap-server BROKERS --topic __consumer_offsets --from-beginning --timeout-ms 30000 " +
		"--max-messages KEYS --formatter org.apache.kafka.tools.consumer.GroupMetadataMessageFormatter", "",
		`"value":{"version":3,"data":{"protocolType":"consumer"`},
	{"kafka-topics --bootstrap-server BROKERS --describe", "", `Topic: __consumer_offsets\s+TopicId`},
	{"kafka-producer-perf-test --topic orders --num-records 2000 --record-size 100 --throughput -1 " +
		"--bootstrap-server BROKERS", "", "2000 records sent"},
	{"kafka-consumer-perf-test --bootstrap-server BROKERS --topic orders --num-records 2000", "", "MB.sec"},
	{"kafka-e2e-latency --bootstrap-server BROKERS --topic orders --num-records 10 --producer-acks all " +
		"--record-size 100", "", "Percentiles"},
	{"kafka-verifiable-producer --bootstrap-server BROKERS --topic orders --max-messages 10", "", "tool_data"},
	{"kafka-verifiable-consumer --bootstrap-server BROKERS --topic orders --group-id verified --max-messages 10 " +
		"--reset-policy earliest", "", "shutdown_complete"},
	{"kafka-get-offsets --bootstrap-server BROKERS --topic orders", "", `orders:0:\d+`},
	{"kafka-replica-verification --broker-list BROKERS --topics-include orders --time -2 --report-interval-ms 100", "",
		`max lag is 0 for partition orders-\d at offset \d+ among 4 partitions`},
	{"kafka-groups --bootstrap-server BROKERS --list", "", `(?s)new\s+Consumer\s+consumer.*old\s+Classic\s+consumer`},
	{"kafka-consumer-groups --bootstrap-server BROKERS --list --type consumer", "", "new"},
	{"kafka-consumer-groups --bootstrap-server BROKERS --list --state", "", `old\s+.*Empty`},
	{"kafka-consumer-groups --bootstrap-server BROKERS --describe --group new", "", `new\s+orders\s+0`},
	{"kafka-consumer-groups --bootstrap-server BROKERS --describe --group new --state --verbose", "", `uniform|Empty`},
	{"kafka-consumer-groups --bootstrap-server BROKERS --describe --all-groups --members --verbose", "", ""},
	{"kafka-consumer-groups --bootstrap-server BROKERS --group old --topic orders --reset-offsets --to-earliest --execute",
		"", `old\s+orders\s+0\s+0`},
	{"kafka-consumer-groups --bootstrap-server BROKERS --group old --topic orders --delete-offsets", "", "Successful"},
	{"kafka-consumer-groups --bootstrap-server BROKERS --group old --delete", "", "successful"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type topics --entity-name orders --add-config " +
		"retention.ms=86400000", "", "Completed updating config"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type topics --entity-name orders", "",
		"retention.ms=86400000"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type groups --entity-name new --add-config " +
		"consumer.session.timeout.ms=50000", "", "Completed updating config"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type groups", "", "consumer.session.timeout.ms=50000"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type brokers --entity-default --add-config " +
		"num.partitions=2", "", "Completed updating default config"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type brokers --entity-name 1 --all", "",
		"num.partitions=2"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type users --entity-name ada --add-config " +
		"SCRAM-SHA-256=[password=secret-password]", "", "Completed updating config"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type clients --entity-default --add-config " +
		"producer_byte_rate=100000000", "", "Completed updating default config"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type clients", "", "producer_byte_rate=1"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type users", "", "SCRAM-SHA-256"},
	{"kafka-configs --bootstrap-server BROKERS --alter --entity-type groups --entity-name shared " +
		"--add-config share.auto.offset.reset=earliest", "", "Completed updating config"},
	{"kafka-console-share-consumer --bootstrap-server BROKERS --topic orders --max-messages 3 --group shared",
		"", "Processed a total of 3 messages"},
	{"kafka-share-consumer-perf-test --bootstrap-server BROKERS --topic orders --num-records 500 --group shared " +
		"--timeout 60000", "", `(?m), [1-9]\d{2,}, \d+$`},
	{"kafka-verifiable-share-consumer --bootstrap-server BROKERS --topic orders --group-id checked " +
		"--max-messages 10 --offset-reset-strategy earliest", "", "records_consumed"},
	{"kafka-share-groups --bootstrap-server BROKERS --list", "", "(?m)^shared$"},
	{"kafka-share-groups --bootstrap-server BROKERS --describe --group shared", "", `shared\s+orders\s+0`},
	{"kafka-share-groups --bootstrap-server BROKERS --describe --group shared --state", "", "Empty"},
	{"kafka-share-groups --bootstrap-server BROKERS --describe --group shared --members", "", "no active members"},
	{"kafka-share-groups --bootstrap-server BROKERS --group shared --topic orders --reset-offsets --to-earliest " +
		"--execute", "", `shared\s+orders\s+0\s+0`},
	{"kafka-share-groups --bootstrap-server BROKERS --group shared --topic orders --delete-offsets", "", "Successful"},
	{"kafka-share-groups --bootstrap-server BROKERS --group shared --delete", "", "successful"},
	{"kafka-streams-groups --bootstrap-server BROKERS --list", "", ""},
	{"kafka-client-metrics --bootstrap-server BROKERS --list", "", ""},
	{"kafka-acls --bootstrap-server BROKERS --add --allow-principal User:ada --operation Read --topic orders", "",
		"User:ada"},
	{"kafka-acls --bootstrap-server BROKERS --list", "", "User:ada"},
	{"kafka-broker-api-versions --bootstrap-server BROKERS", "", "ConsumerGroupHeartbeat.68.: 0 to 1"},
	{"kafka-cluster cluster-id --bootstrap-server BROKERS", "", "Cluster ID: "},
	{"kafka-cluster list-endpoints --bootstrap-server BROKERS", "", "PLAINTEXT|127.0.0.1"},
	{"kafka-features --bootstrap-server BROKERS describe", "", `Feature: group.version.*FinalizedVersionLevel: 1`},
	{"kafka-features --bootstrap-server BROKERS upgrade --feature group.version=1", "", "group.version was upgraded to 1"},
	{"kafka-metadata-quorum --bootstrap-server BROKERS describe --status", "", "LeaderId: +[123]"},
	{"kafka-metadata-quorum --bootstrap-server BROKERS describe --replication", "", "Leader"},
	{"kafka-log-dirs --bootstrap-server BROKERS --describe --topic-list orders", "", `"partition":"orders-0"`},
	{"kafka-delete-records --bootstrap-server BROKERS --offset-json-file DIR/delete.json", "", `low_watermark: \d+`},
	{"kafka-leader-election --bootstrap-server BROKERS --election-type preferred --all-topic-partitions", "", ""},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --generate --topics-to-move-json-file DIR/topics.json " +
		"--broker-list 1,2,3", "", "Proposed partition reassignment"},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --execute --reassignment-json-file DIR/move.json", "",
		"Successfully started partition reassignment"},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --list", "", "reassignments"},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --verify --reassignment-json-file DIR/move.json",
		"", "orders-0 is (completed|still in progress)"},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --execute --additional --throttle 50000000 " +
		"--reassignment-json-file DIR/back.json", "", "Successfully started"},
	{"kafka-reassign-partitions --bootstrap-server BROKERS --cancel --reassignment-json-file DIR/back.json", "", ""},
	{"kafka-transactions --bootstrap-server BROKERS list", "", "payments"},
	{"kafka-transactions --bootstrap-server BROKERS describe --transactional-id payments", "", "payments"},
	{"kafka-transactions --bootstrap-server BROKERS describe-producers --topic orders --partition 0", "", "ProducerId"},
	{"kafka-transactions --bootstrap-server BROKERS find-hanging --broker-id 1", "", ""},
	{"kafka-transactions --bootstrap-server BROKERS abort --topic orders --partition 0 --start-offset OFFSET", "", ""},
	{"kafka-transactions --bootstrap-server BROKERS describe-producers --topic orders --partition 0", "",
		`CurrentTransactionStartOffset\s+(.*None\s+)+$`},
	{"kafka-transactions --bootstrap-server BROKERS forceTerminateTransaction --transactionalId payments", "", ""},
	{"kafka-streams-application-reset --bootstrap-server BROKERS --application-id app --input-topics orders --dry-run", "",
		""},
	{"kafka-topics --bootstrap-server BROKERS --delete --topic orders", "", ""},
}

// refusedCalls ask for what Flotilla does not have. The tools have to say so.
var refusedCalls = []struct{ call, want string }{
	{"kafka-delegation-tokens --bootstrap-server BROKERS --describe --command-config DIR/none.properties",
		"does not support DESCRIBE_DELEGATION_TOKEN"},
	{"kafka-client-metrics --bootstrap-server BROKERS --alter --name all --metrics org.apache", "InvalidRequestException"},
	{"kafka-configs --bootstrap-server BROKERS --describe --entity-type broker-loggers --entity-name 1",
		"InvalidRequestException"},
}

// TestTools: Kafka's command line tools do what they do with Kafka.
func TestTools(t *testing.T) {
	jars := cache("tools", "lib", "*")
	if found, _ := filepath.Glob(cache("tools", "lib", "kafka-tools-*.jar")); len(found) == 0 {
		note("Kafka's tools were not run: their jars are not there")
		return
	}
	c := startCluster(t)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"delete.json":     `{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":-1}]}`,
		"topics.json":     `{"version":1,"topics":[{"topic":"orders"}]}`,
		"back.json":       `{"version":1,"partitions":[{"topic":"orders","partition":1,"replicas":[1,2]}]}`,
		"none.properties": "",
		"move.json":       `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[3,2,1]}]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	open := c.client(t, kgo.TransactionalID("payments"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionTimeout(5*time.Minute))
	first := &kgo.Record{Topic: "orders", Value: []byte("open")}
	works := strings.NewReplacer("BROKERS", strings.Join(c.seeds(), ","), "DIR", dir)
	for _, tc := range toolCalls {
		if strings.HasPrefix(tc.call, "kafka-transactions") && strings.HasSuffix(tc.call, " list") {
			if err := open.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := open.ProduceSync(testContext(t), first).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		call := works.Replace(strings.Replace(tc.call, "OFFSET", strconv.FormatInt(first.Offset, 10), 1))
		if before, after, found := strings.Cut(call, "KEYS"); found {
			call = before + strconv.Itoa(c.offsetsTopicKeys(t)) + after
		}
		var out string
		var err error
		if strings.HasPrefix(call, "kafka-replica-verification") {
			out, err = runToolUntil(t, jars, call, regexp.MustCompile(tc.want+"|unmatched checksum"))
		} else {
			out, err = runTool(t, jars, call, tc.stdin)
		}
		// Some tools print an exception and end as if all were well.
		ok := err == nil && regexp.MustCompile(tc.want).MatchString(out) && !strings.Contains(out, "Exception")
		if !ok {
			t.Errorf("%s: %v\n%s", tc.call, err, out)
		}
		noteCall(tc.call, map[bool]string{true: "yes", false: "FAILED"}[ok])
	}
	for _, tc := range refusedCalls {
		out, err := runTool(t, jars, works.Replace(tc.call), "")
		ok := strings.Contains(out, tc.want)
		if !ok {
			t.Errorf("%s: %v\n%s", tc.call, err, out)
		}
		noteCall(tc.call, map[bool]string{true: "refused", false: "FAILED"}[ok])
	}
}

// offsetsTopicKeys returns how many records a new console consumer must find in __consumer_offsets: one for each group,
// including its own, and one for each committed offset. The number varies, because a Java consumer that closes commits
// only the partitions whose positions it has learned by then.
func (c *cluster) offsetsTopicKeys(t *testing.T) int {
	groups, err := c.adm.ListGroups(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	keys := len(groups) + 1
	for group := range groups {
		offsets, err := c.adm.FetchOffsets(testContext(t), group)
		if err != nil {
			t.Fatal(err)
		}
		keys += len(offsets.Sorted())
	}
	return keys
}

func noteCall(call, result string) {
	tool, args, _ := strings.Cut(strings.Replace(call, " --bootstrap-server BROKERS", "", 1), " ")
	note("| %s | `%s` | %s |", tool, args, result)
}

func toolCommand(t *testing.T, jars, call string) *exec.Cmd {
	t.Log(call)
	argv := strings.Fields(call)
	ctx := testContext(t)
	return exec.CommandContext(ctx, "java", append([]string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", jars, toolClasses[argv[0]]}, argv[1:]...)...)
}

func runTool(t *testing.T, jars, call, stdin string) (string, error) {
	cmd := toolCommand(t, jars, call)
	cmd.Stdin, cmd.WaitDelay = strings.NewReader(stdin), time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// runToolUntil runs a tool that never ends by itself, and kills it after the first line that matches last.
func runToolUntil(t *testing.T, jars, call string, last *regexp.Regexp) (string, error) {
	cmd := toolCommand(t, jars, call)
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		out.WriteString(lines.Text() + "\n")
		if last.MatchString(lines.Text()) {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			return out.String(), nil
		}
	}
	return out.String(), cmd.Wait()
}

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestKafkaCheckJudges: what works as it is is not mentioned, and topics with the same difference are named together.
func TestKafkaCheckJudges(t *testing.T) {
	topic := func(name string, replicas int, settings ...string) kafkaTopic {
		set := map[string]string{}
		for i := 0; i < len(settings); i += 2 {
			set[settings[i]] = settings[i+1]
		}
		return kafkaTopic{name: name, partitions: 12, replicas: replicas, settings: set}
	}
	c := &kafkaCluster{
		Brokers: 3, Features: map[string]int16{"group.version": 1, "streams.version": 1},
		Unread: []string{"quotas: CLUSTER_AUTHORIZATION_FAILED"},
		Topics: []kafkaTopic{
			topic("audit", 3, "remote.storage.enable", "true", "local.retention.ms", "3600000", "retention.ms", "-1"),
			topic("logs", 3, "remote.storage.enable", "true", "segment.bytes", "1073741824"),
			topic("orders", 3, "min.insync.replicas", "3", "cleanup.policy", "compact,delete", "preallocate", "true"),
			topic("payments", 3, "min.insync.replicas", "2", "some.new.setting", "7"),
			topic("users", 2),
		},
		Groups: []kafkaGroup{{"billing", "classic", "Stable"}, {"totals", "Streams", "Stable"}, {"mails", "Share", "Empty"}},
		Settings: map[string]string{
			"log.retention.hours": "72", "num.partitions": "6", "message.max.bytes": "67108864",
			"log.dirs": "/data", "log.segment.bytes": "134217728",
			"sasl.enabled.mechanisms": "GSSAPI,SCRAM-SHA-512", "transaction.max.timeout.ms": "3600000",
			"offsets.retention.minutes": "20160",
		},
		Users: 2, ACLs: 7, Transactions: 1, Tokens: 3,
	}
	r := kafkaReport{kafkaCluster: c}
	r.Findings, r.LeaveOut = judgeKafka(c)
	var out bytes.Buffer
	writeKafkaReport(&out, "kafka-1:9092", &r)
	golden(t, "kafka-check.txt", out.Bytes())

	same := &kafkaCluster{
		Topics: []kafkaTopic{topic("orders", 3, "retention.ms", "1000")},
		Groups: []kafkaGroup{{"billing", "Consumer", "Stable"}},
	}
	if findings, leaveOut := judgeKafka(same); len(findings)+len(leaveOut) > 0 {
		t.Errorf("nothing differs, but there is %+v", findings)
	}
}

func TestKafkaCheckLogsIn(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.properties")
	jaas := "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required " +
		"\\\n  username=\"ada\" password=\"se\\\"cret\";\n"
	for text, want := range map[string]string{
		"": "", "# nothing\nsecurity.protocol=PLAINTEXT": "",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n" + jaas: "",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\n" + jaas:        "not one of PLAIN",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN":                  "no username",
		"security.protocol=SSL\nssl.truststore.location=a.jks":                    "only PEM",
		"security.protocol=TLS": "not one of PLAINTEXT",
		"security.protocol":     "not KEY=VALUE",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := kafkaOptions(file)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Kafka takes 0 for the shortest session. The flag does not.
func TestAdviceForNoShortestSession(t *testing.T) {
	var j kafkaJudge
	j.brokers(map[string]string{"group.min.session.timeout.ms": "0"})
	if got := fmt.Sprint(j.findings); !strings.Contains(got, "--min-session-timeout 1ms") {
		t.Error(got)
	}
}

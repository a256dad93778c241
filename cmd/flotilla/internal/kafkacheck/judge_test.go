package kafkacheck

import (
	"bytes"
	"os"
	"testing"
)

// TestKafkaCheckJudges: what works as it is is not mentioned, and topics with the same difference are named together.
func TestKafkaCheckJudges(t *testing.T) {
	topic := func(name string, replicas int, settings ...string) kafkaTopic {
		set := map[string]string{}
		for i := 0; i < len(settings); i += 2 {
			set[settings[i]] = settings[i+1]
		}
		return kafkaTopic{Name: name, Partitions: 12, Replicas: replicas, Settings: set}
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
		Groups: []kafkaGroup{{"billing", "classic", "Stable"}, {"totals", "Streams", "Stable"},
			{"mails", "Share", "Empty"}},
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
	want, err := os.ReadFile("testdata/kafka-check.txt")
	if err != nil || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("the report differs from testdata/kafka-check.txt (%v):\n%s", err, &out)
	}

	same := &kafkaCluster{
		Topics: []kafkaTopic{topic("orders", 3, "retention.ms", "1000")},
		Groups: []kafkaGroup{{"billing", "Consumer", "Stable"}},
	}
	if findings, leaveOut := judgeKafka(same); len(findings)+len(leaveOut) > 0 {
		t.Errorf("nothing differs, but there is %+v", findings)
	}
}

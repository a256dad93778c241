package kafkacheck

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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

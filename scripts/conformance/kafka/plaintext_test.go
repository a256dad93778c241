package conformance

import (
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func TestSASLPlaintext(t *testing.T) {
	for _, x := range []struct {
		installed
		argv []string
	}{
		{java(), []string{"java", "-XX:TieredStopAtLevel=1", "-cp", cache("java", "lib", "*"), "clients/Login.java"}},
		{confluent(), []string{cache("python", "bin", "python"), "clients/confluent_login.py"}},
	} {
		if reason := x.reason(); reason != "" {
			note("not run with SASL_PLAINTEXT: %s: %s", x.name, reason)
			continue
		}
		for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-512"} {
			t.Run(x.name+"/"+mechanism, func(t *testing.T) {
				clienttest.LogsInWithoutTLS(t, binary, "kafka", append(x.argv, mechanism)...)
			})
		}
	}
}

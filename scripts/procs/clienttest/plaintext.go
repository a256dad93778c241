package clienttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

// LogsInWithoutTLS runs a client against a secured broker whose listener for the protocol also accepts connections
// without TLS. The client gets an address, a user and a password as further arguments. It must print "received" after
// it has sent and received a message, or "refused" after its library has reported a failed login.
func LogsInWithoutTLS(t *testing.T, binary, protocol string, argv ...string) {
	dir := t.TempDir()
	certs, err := procs.IssueCertificate(binary, dir, "broker", "1", "127.0.0.1")
	Must(t, err)
	password := filepath.Join(dir, "password")
	Must(t, os.WriteFile(password, []byte("the-right-password"), 0o600))
	cfg := procs.Config{Binary: binary, Brokers: 1, Kafka: true, Extra: []string{"--offsets-partitions=1",
		"--tls-dir", certs, "--bootstrap-admin", password, "--plaintext-listeners", protocol + "=127.0.0.0/8"}}
	if protocol != "kafka" {
		cfg.Listeners = []string{protocol}
	}
	c, err := procs.NewCluster(cfg)
	Must(t, err)
	t.Cleanup(func() { Must(t, c.Close()) })
	Must(t, c.StartAll(t.Context()))
	addrs := c.KafkaAddrs()
	if protocol != "kafka" {
		addrs = c.ListenerAddrs(protocol)
	}
	for password, want := range map[string]string{"the-right-password": "received", "a-wrong-password": "refused"} {
		cmd := Command(t, argv...)
		cmd.Args = append(cmd.Args, addrs[0], "admin", password)
		if out := Output(t, cmd); !strings.Contains("\n"+out, "\n"+want+"\n") {
			t.Errorf("with %s, want %q:\n%s", password, want, out)
		}
	}
}

package conformance

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// Only a secured broker checks signatures, and the SDKs sign different headers.
func TestSignatures(t *testing.T) {
	addr, keys, _ := startSecured(t)
	for name, argv := range sdkPrograms {
		t.Run(name, func(t *testing.T) {
			cmd := sdk(t, addr, argv...)
			cmd.Env = append(cmd.Env, keys...)
			clienttest.Output(t, cmd)
		})
	}
	t.Run("node with TLS", func(t *testing.T) {
		addr, keys, ca := startSecured(t) // the program's stream must not exist yet
		cmd := sdk(t, addr, sdkPrograms["node"]...)
		cmd.Env = append(cmd.Env, keys...)
		cmd.Env = append(cmd.Env, "AWS_ENDPOINT_URL=https://"+addr, "NODE_EXTRA_CA_CERTS="+ca)
		clienttest.Output(t, cmd)
	})
	t.Run("node with a wrong key", func(t *testing.T) {
		cmd := sdk(t, addr, sdkPrograms["node"]...)
		cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID=admin")
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), "not signed with a key of this cluster") {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// startSecured runs a secured broker whose Kinesis listener accepts connections with and without TLS. It returns that
// listener's address, the administrator's keys as environment variables, and the file of the certificate authority.
func startSecured(t *testing.T) (addr string, keys []string, ca string) {
	dir, binary := t.TempDir(), clienttest.Built("flotilla")
	brokerCerts, err := procs.IssueCertificate(binary, dir, "broker", "1", "127.0.0.1")
	clienttest.Must(t, err)
	adminCerts, err := procs.IssueCertificate(binary, dir, "client", "admin")
	clienttest.Must(t, err)
	const password = "a long test password"
	passwordFile := filepath.Join(dir, "password")
	clienttest.Must(t, os.WriteFile(passwordFile, []byte(password), 0o600))
	c, err := procs.NewCluster(procs.Config{Binary: binary, Brokers: 1, Listeners: []string{"kinesis"},
		Extra: []string{"--offsets-partitions=1", "--tls-dir", brokerCerts, "--bootstrap-admin", passwordFile,
			"--plaintext-listeners", "kinesis=127.0.0.0/8"}})
	clienttest.Must(t, err)
	t.Cleanup(func() { clienttest.Must(t, c.Close()) })
	clienttest.Must(t, c.StartAll(t.Context()))

	set := clienttest.Command(t, binary, "--brokers", c.Addrs()[0], "--tls-dir", adminCerts, "user", "set", "admin",
		"--secret-key")
	set.Stdin = strings.NewReader(password + "\n")
	keys = strings.Fields(clienttest.Output(t, set))
	return c.ListenerAddrs("kinesis")[0], keys, filepath.Join(adminCerts, "ca.crt")
}

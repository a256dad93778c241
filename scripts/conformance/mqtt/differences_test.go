package conformance

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// The list of differences from Mosquitto names these cases.
func TestDifferences(t *testing.T) {
	cluster := clienttest.Start(t, "mqtt")
	for _, name := range []string{"no_subscribers", "overlap", "shared", "long_backlog", "unsubscribed_backlog",
		"unsent_retained", "full_window", "will_at_takeover", "will_delay", "large_message", "long_names"} {
		t.Run(name, func(t *testing.T) {
			python := clienttest.Built("mqtt-python/bin/python")
			clienttest.Output(t, clienttest.Command(t, python, "differences_app.py", cluster.Balanced["mqtt"], name))
		})
	}
}

// In these cases, ada may use the topics below allowed/, and bob may use none.
func TestACLDifferences(t *testing.T) {
	binary, certificates := clienttest.Built("flotilla"), t.TempDir()
	issue := func(kind, name string, hosts ...string) string {
		dir, err := procs.IssueCertificate(binary, certificates, kind, name, hosts...)
		clienttest.Must(t, err)
		return dir
	}
	issue("client", "ada")
	issue("client", "bob")
	cluster, err := procs.NewCluster(procs.Config{Binary: binary, Brokers: 1, Listeners: []string{"mqtt"},
		Extra: []string{"--tls-dir", issue("broker", "1", "127.0.0.1"), "--super-users", "admin,broker-1"}})
	clienttest.Must(t, err)
	t.Cleanup(func() { clienttest.Must(t, cluster.Close()) })
	clienttest.Must(t, cluster.StartAll(t.Context()))
	native, err := client.New(cluster.Addrs(), client.WithTLSDir(issue("client", "admin")))
	clienttest.Must(t, err)
	t.Cleanup(func() { _ = native.Close() })
	clienttest.Must(t, native.Admin().CreateACLs(t.Context(),
		client.ACL{Resource: "mqtt-topic", Name: "allowed/#", Principal: "User:ada", Host: "*", Operation: "all"}))

	python, addr := clienttest.Built("mqtt-python/bin/python"), cluster.ListenerAddrs("mqtt")[0]
	for _, name := range []string{"denied_message", "wide_filter", "user_without_acls"} {
		t.Run(name, func(t *testing.T) {
			clienttest.Output(t, clienttest.Command(t, python, "differences_app.py", addr, name, certificates))
		})
	}
}

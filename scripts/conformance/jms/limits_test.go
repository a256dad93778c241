//go:build linux || darwin

package conformance

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// With this reserve, the broker refuses records, and still has space for connections and definitions.
func TestFullDisk(t *testing.T) {
	var disk syscall.Statfs_t
	clienttest.Must(t, syscall.Statfs(t.TempDir(), &disk))
	atLimit(t, "disk", fmt.Sprint("--disk-reserve=", disk.Bavail*uint64(disk.Bsize)*3/2))
}

func TestSlowSubscriber(t *testing.T) { atLimit(t, "subscriber", "--memory-limit=512MiB") }

// atLimit runs a case of Limits.java with both clients against one broker.
func atLimit(t *testing.T, name string, flags ...string) {
	cluster, err := procs.NewCluster(
		procs.Config{Binary: clienttest.Built("flotilla"), Brokers: 1, Extra: flags, Listeners: protocols})
	clienttest.Must(t, err)
	t.Cleanup(func() { clienttest.Must(t, cluster.Close()) })
	clienttest.Must(t, cluster.StartAll(t.Context()))
	for _, p := range protocols {
		t.Run(p, func(t *testing.T) {
			t.Log(clienttest.Output(t, java(t, "Limits", name, p, cluster.ListenerAddrs(p)[0])))
		})
	}
}

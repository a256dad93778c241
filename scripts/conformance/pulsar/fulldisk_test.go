package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// onSmallDisk returns a command line that sees a file system of 256 MiB at dir, in a mount namespace of its own.
func onSmallDisk(dir string, argv ...string) []string {
	return slices.Concat([]string{"unshare", "--map-root-user", "--mount", "sh", "-c",
		`mount -t tmpfs -o size=256m tmpfs "$0" && exec "$@"`, dir}, argv)
}

func TestJavaFullDisk(t *testing.T) {
	const reserve = 128 << 20
	probe := onSmallDisk(t.TempDir(), "true")
	if out, err := exec.Command(probe[0], probe[1:]...).CombinedOutput(); err != nil {
		t.Skipf("needs Linux's user and mount namespaces: %v: %s", err, out)
	}
	var dir string
	c, err := procs.NewCluster(procs.Config{Binary: clienttest.Built("flotilla"), Brokers: 1,
		Listeners: []string{"pulsar", "pulsar-http"}, Extra: []string{fmt.Sprint("--disk-reserve=", reserve)},
		Wrap: func(_ int, argv []string) []string { return onSmallDisk(dir, argv...) }})
	clienttest.Must(t, err)
	t.Cleanup(func() { clienttest.Must(t, c.Close()) })
	dir = c.Dir(0)
	clienttest.Must(t, os.MkdirAll(dir, 0o700))
	clienttest.Must(t, c.StartAll(t.Context()))
	filler := fmt.Sprintf("/proc/%d/root%s/filler", c.Pid(0), dir)
	t.Log(clienttest.Output(t, java(t, "FullDisk", "pulsar://"+c.ListenerAddrs("pulsar")[0],
		"http://"+c.ListenerAddrs("pulsar-http")[0], filler, fmt.Sprint(reserve+32<<20), c.LogFile(0))))
}

package conformance

import (
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs"
	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// libmosquitto stops reconnecting after any CONNACK of version 5 that refuses it.
func TestMosquittoClientOutlastsFullDisk(t *testing.T) {
	need(t, "mosquitto_sub")
	reserve := "1MiB"
	cluster, err := procs.NewCluster(procs.Config{Binary: clienttest.Built("flotilla"), Brokers: 1,
		Listeners: []string{"mqtt"},
		Wrap:      func(_ int, argv []string) []string { return append(argv, "--disk-reserve", reserve) }})
	clienttest.Must(t, err)
	t.Cleanup(func() { clienttest.Must(t, cluster.Close()) })
	restart := func(newReserve string) {
		clienttest.Must(t, cluster.StopAll(time.Minute))
		reserve = newReserve
		clienttest.Must(t, cluster.StartAll(t.Context()))
	}
	host, port, _ := net.SplitHostPort(cluster.ListenerAddrs("mqtt")[0])
	command := func(argv ...string) *exec.Cmd {
		return clienttest.Command(t, append(argv, "-h", host, "-p", port, "-V", "5", "-q", "1", "-t", "value")...)
	}
	clienttest.Must(t, cluster.StartAll(t.Context()))
	clienttest.Output(t, command("mosquitto_pub", "-r", "-m", "kept"))

	restart("1000000GiB")
	var output strings.Builder
	subscriber := command("mosquitto_sub", "-C", "1")
	subscriber.Stdout, subscriber.Stderr = &output, &output
	clienttest.Must(t, subscriber.Start())
	deadline := time.Now().Add(15 * time.Second)
	for !strings.Contains(cluster.LogTail(0), "refusing MQTT clients") {
		if time.Now().After(deadline) {
			t.Fatalf("the broker has refused no client:\n%s", cluster.LogTail(0))
		}
		time.Sleep(50 * time.Millisecond)
	}
	restart("1MiB")
	if err := subscriber.Wait(); err != nil || output.String() != "kept\n" {
		t.Errorf("the subscriber ended with %v: %s", err, &output)
	}
}

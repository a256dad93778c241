// Package conformance runs MQTT clients through a load balancer while brokers are killed, and has the MQTT benchmarks.
// Run it with 'make conformance-mqtt'.
package conformance

import (
	"os"
	"os/exec"
	"testing"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

func underKills(t *testing.T, script string) {
	cluster := clienttest.Start(t, "mqtt")
	cmd := clienttest.Command(t, clienttest.Built("mqtt-python/bin/python"), script, cluster.Balanced["mqtt"])
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH"))
	t.Log(cluster.UnderKills(t, "ready", cmd))
}

func need(t testing.TB, program string) {
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(err)
	}
}

func TestPaho(t *testing.T) { underKills(t, "paho_app.py") }

func TestMosquittoClients(t *testing.T) {
	need(t, "mosquitto_sub")
	underKills(t, "mosquitto_app.py")
}

func TestPahoWithoutTLS(t *testing.T) {
	for _, variant := range [][2]string{{"MQTTv311", "tcp"}, {"MQTTv5", "tcp"}, {"MQTTv5", "websockets"}} {
		t.Run(variant[0]+" over "+variant[1], func(t *testing.T) {
			clienttest.LogsInWithoutTLS(t, clienttest.Built("flotilla"), "mqtt", clienttest.Built("mqtt-python/bin/python"),
				"paho_login.py", variant[0], variant[1])
		})
	}
}

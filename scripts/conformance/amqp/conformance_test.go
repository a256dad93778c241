// Package conformance runs RabbitMQ applications through a load balancer while brokers are killed. Run it with
// 'make conformance-amqp', which installs the clients.
package conformance

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

var built = clienttest.Built

// underKills gives a client its URL in the environment, and in place of the argument $AMQP_URL.
func underKills(t *testing.T, ready string, argv ...string) string {
	cluster := clienttest.Start(t, "amqp")
	url := "amqp://guest:guest@" + cluster.Balanced["amqp"]
	if i := slices.Index(argv, "$AMQP_URL"); i >= 0 {
		argv[i] = url
	}
	cmd := clienttest.Command(t, argv...)
	cmd.Env = append(cmd.Env, "AMQP_URL="+url, "WORK_DIR="+t.TempDir())
	return cluster.UnderKills(t, ready, cmd)
}

func TestCelery(t *testing.T) {
	t.Log(underKills(t, "ready", built("amqp-python/bin/python"), "celery_app.py"))
}

func TestSpring(t *testing.T) {
	t.Log(underKills(t, "ready", "java", "-cp", built("amqp-spring/*"), "SpringApp.java"))
}

func TestPerfTest(t *testing.T) {
	for name, flags := range map[string]string{
		"defaults": "",
		"quorum":   "--quorum-queue --queue jobs --producers 2 --consumers 2 --confirm 100 --qos 100 --size 1024",
	} {
		t.Run(name, func(t *testing.T) {
			seconds := int(2*clienttest.Brokers*clienttest.Phase/time.Second) + 15 // the client reconnects after 5 s
			argv := []string{"java", "-cp", built("amqp-perftest/*"), "com.rabbitmq.perf.PerfTest", "--rate", "500",
				"--uri", "$AMQP_URL", "--time", fmt.Sprint(seconds)}
			out := underKills(t, "received: ", append(argv, strings.Fields(flags)...)...)
			flowing := fmt.Sprintf(`time (%d|%d)\.\d+ s, sent: [1-9].*received: [1-9]`, seconds-3, seconds-2)
			if !regexp.MustCompile(flowing).MatchString(out) {
				t.Errorf("messages did not flow at the end:\n%s", out)
			}
		})
	}
}

func TestPikaWithoutTLS(t *testing.T) {
	clienttest.LogsInWithoutTLS(t, built("flotilla"), "amqp", built("amqp-python/bin/python"), "pika_login.py")
}

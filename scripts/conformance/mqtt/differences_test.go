package conformance

import (
	"testing"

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

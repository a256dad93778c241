package stall

import (
	"os/exec"
	"regexp"
	"slices"
	"testing"
)

// paths is the list that each listener must join.
var paths = slices.Concat(kafkaPaths, grpcPaths, httpPaths, sqsPaths, pubsubPaths, kinesisPaths, managementPaths,
	pushPaths)

// withoutMessages says why a listener has no path.
var withoutMessages = map[string]string{
	"peer":    "only brokers connect to it",
	"gossip":  "only brokers connect to it",
	"health":  "it answers probes",
	"iceberg": "it serves metadata, and clients read the rows from the object store",
}

func TestEveryListenerHasAPath(t *testing.T) {
	help, err := exec.Command(brokerBinary(t), "broker", "--help").Output()
	must(t, err)
	var listeners []string
	for _, m := range regexp.MustCompile(`--(advertise-)?([a-z0-9-]+)-addr string`).FindAllSubmatch(help, -1) {
		listeners = append(listeners, string(m[2]))
	}
	reads, sends := map[string]bool{}, map[string]bool{}
	for _, p := range paths {
		reads[p.listener] = reads[p.listener] || p.receive != nil
		sends[p.listener] = sends[p.listener] || p.stallSenders
		if !slices.Contains(listeners, p.listener) {
			t.Errorf("the broker has no listener %s, only %v", p.listener, listeners)
		}
	}
	for _, name := range listeners {
		if withoutMessages[name] == "" && !(reads[name] && sends[name]) {
			t.Errorf("the listener %s needs paths for stalled readers and senders, or an entry in withoutMessages", name)
		}
	}
}

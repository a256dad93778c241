package pulsar

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// topicStats has the statistics that do not depend on sizes, times and addresses.
type topicStats struct {
	DeduplicationStatus string
	Publishers          []struct {
		ProducerName, AccessMode string
		Metadata                 map[string]string
	}
	Subscriptions map[string]subscriptionStats
}

type subscriptionStats struct {
	Type, ActiveConsumerName                string
	MsgBacklog, MsgDelayed, UnackedMessages int64
	Durable                                 bool
	SubscriptionProperties                  map[string]string
	Consumers                               []struct {
		ConsumerName    string
		UnackedMessages int64
		Metadata        map[string]string
	}
}

// stats is "stats TOPIC", with the option partitioned.
func (s *session) stats(call harness.Call) []string {
	path := s.topicsPath() + "/" + call.Arg(0) + "/stats"
	if call.Bool("partitioned") {
		path = s.topicsPath() + "/" + call.Arg(0) + "/partitioned-stats"
	}
	return call.Settle(func() []string {
		r := s.request(call.Context, call.Int("broker", 0), http.MethodGet, path+"?getPreciseBacklog=true", "")
		var stats topicStats
		if !r.ok() || json.Unmarshal(r.body, &stats) != nil {
			return []string{strconv.Itoa(r.status)}
		}
		return stats.lines()
	})
}

func (t *topicStats) lines() []string {
	lines := []string{"deduplication " + t.DeduplicationStatus}
	for _, p := range t.Publishers {
		l := line{"producer"}
		add(&l, "name", chosenName(p.ProducerName))
		add(&l, "mode", p.AccessMode)
		add(&l, "properties", unlessEmpty(p.Metadata))
		lines = append(lines, l.String())
	}
	for name, sub := range t.Subscriptions {
		l := line{"subscription", name}
		add(&l, "type", sub.Type)
		add(&l, "durable", sub.Durable)
		add(&l, "backlog", sub.MsgBacklog)
		add(&l, "delayed", sub.MsgDelayed)
		add(&l, "unacked", sub.UnackedMessages)
		add(&l, "active", sub.ActiveConsumerName)
		add(&l, "properties", unlessEmpty(sub.SubscriptionProperties))
		lines = append(lines, l.String())
		for _, c := range sub.Consumers {
			l := line{"consumer", c.ConsumerName, "of", name}
			add(&l, "unacked", c.UnackedMessages)
			add(&l, "properties", unlessEmpty(c.Metadata))
			lines = append(lines, l.String())
		}
	}
	slices.Sort(lines)
	return lines
}

func unlessEmpty(m map[string]string) string {
	if len(m) == 0 {
		return ""
	}
	return compact(m)
}

// awaitCompaction is "compacted TOPIC". It answers with the status once a compaction has ended.
func (s *session) awaitCompaction(call harness.Call) []string {
	for {
		answer := s.answer(call, s.call(call, http.MethodGet, s.topicsPath()+"/"+call.Arg(0)+"/compaction"))
		if !strings.Contains(answer[0], "RUN") || !call.Pause(100*time.Millisecond) {
			return answer
		}
	}
}

var messageLabel = regexp.MustCompile(`m[0-9]+`)

// peek is "peek TOPIC SUBSCRIPTION POSITION". With headers=true the answer has the message's metadata.
func (s *session) peek(call harness.Call) []string {
	path := fmt.Sprintf("%s/%s%s/position/%s", s.topicsPath(), call.Arg(0), subscriptionPath(call.Arg(1)), call.Arg(2))
	return call.Settle(func() []string {
		r := s.request(call.Context, call.Int("broker", 0), http.MethodGet, path, "")
		if !r.ok() {
			return []string{strconv.Itoa(r.status)}
		}
		lines := []string{"200 " + strings.Join(messageLabel.FindAllString(labelOf(r.body), -1), " ")}
		if r.header.Get("X-Pulsar-num-batch-message") != "" {
			lines = []string{"200 batch from " + messageLabel.FindString(string(r.body))}
		}
		if call.Bool("headers") {
			lines = append(lines, metadata(r.header)...)
		}
		return lines
	})
}

// varying matches the headers whose values differ between runs.
var varying = regexp.MustCompile(`^(message-id|publish-time|deliver-at-time|uuid|batch-size)$`)

func metadata(header http.Header) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(header)) {
		name, ok := strings.CutPrefix(strings.ToLower(key), "x-pulsar-")
		switch {
		case !ok:
		case varying.MatchString(name):
			lines = append(lines, name)
		default:
			lines = append(lines, name+" "+header.Get(key))
		}
	}
	return lines
}

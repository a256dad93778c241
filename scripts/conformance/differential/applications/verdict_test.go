package applications

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// waitMargin is how much longer than on Kafka a client may wait.
	waitMargin = 5 * time.Second
	// sessionTimeout is that of kafkajs and kafka-go, which may abandon their member IDs when a coordinator moves.
	sessionTimeout = 30 * time.Second
)

// worseThan returns in what a result is worse than Kafka's.
//
// Whether a change of leader crashes a client, or makes it repeat a record, depends on the request that it interrupts.
// So a count is worse if Kafka has none of that kind in any round of the operation, nor of another operation that moves
// leaders. Errors that an application survives are only reported.
//
// A wait is compared with the longest one in Kafka's rounds of the operation. After an error, or from a session timeout
// on, the wait comes from the client's own timers, and is compared like a count.
func (r result) worseThan(kafka []result) []string {
	same := func(k result) bool { return k.client == r.client && k.operation == r.operation }
	if !slices.ContainsFunc(kafka, same) {
		return []string{"Kafka has no recorded result"}
	}
	worst := worstOf(kafka, func(k result) bool {
		return same(k) || k.client == r.client && k.movesLeaders() && r.movesLeaders()
	})
	var worse []string
	for i, n := range r.counts() {
		if *n > 0 && *worst.counts()[i] == 0 && !r.tolerates(countNames[i], worst) {
			worse = append(worse, fmt.Sprintf("%s: %d, and none on Kafka", countNames[i], *n))
		}
	}
	if r.crashes+r.errors == 0 && r.wait < sessionTimeout {
		worst = worstOf(kafka, same)
	}
	if r.wait > worst.wait+waitMargin && !r.tolerates("wait", worst) {
		worse = append(worse, fmt.Sprintf("wait: %.1f s, and %.1f s on Kafka", r.wait.Seconds(), worst.wait.Seconds()))
	}
	return worse
}

// tolerates reports whether a count or the wait may be higher than Kafka's. "Tested clients" in docs/reference/kafka.md
// explains each case.
func (r result) tolerates(name string, kafka result) bool {
	switch name {
	case "errors":
		return true
	case "crashes": // a new partition has no leader at first, and is not part of an open transaction
		return r.operation == "add-partitions" && r.client == "kafka-go" ||
			r.operation == "recreate-topic" && r.client == "kafka-python-3"
	case "unread": // kafka-go's ReadMessage drops its record when the commit fails, although that may have been stored
		return r.client == "kafka-go" && r.movesLeaders() && r.unread <= r.crashes
	case "duplicates": // with acks=1, Kafka loses the record that a client repeats here
		return kafka.lost > 0 && r.movesLeaders()
	case "reread": // kafka-python 2 can send one fetch twice, and a response has one or two records here
		return r.operation == "recreate-topic" || r.client == "kafka-python-2" && r.reread <= 2
	case "reordered": // librdkafka's default producer is not idempotent, and the new partitions refuse its first batches
		return r.operation == "recreate-topic" && strings.HasPrefix(r.client, "confluent-")
	case "wait":
		if strings.HasPrefix(r.client, "kafka-python-") && kafka.wait > recoveryTime {
			return true // a commit hangs on both systems, so the wait is the length of the round
		}
		return r.operation == "replace-broker" && r.client == "franz-go" ||
			r.operation == "recreate-topic" && r.client == "kafka-python-2"
	}
	return false
}

func (r result) movesLeaders() bool {
	return slices.ContainsFunc(operations, func(op operation) bool { return op.name == r.operation && op.movesLeaders })
}

// worstOf returns the highest counts and the longest wait of the chosen results.
func worstOf(results []result, chosen func(result) bool) result {
	var worst result
	for _, r := range results {
		if !chosen(r) {
			continue
		}
		worst.wait = max(worst.wait, r.wait)
		for i, n := range worst.counts() {
			*n = max(*n, *r.counts()[i])
		}
	}
	return worst
}

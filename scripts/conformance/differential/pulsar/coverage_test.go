package pulsar

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
)

// Each feature is a regular expression for the step that uses it.
var (
	sendingFeatures = []string{"producer .*batches=true", "send .*size=2500", "producer .*encrypted=true",
		"producer .*=lz4", "producer .*=zlib", "producer .*=zstd", "producer .*=snappy", "producer .*schema=",
		"producer .*mode=exclusive", "producer .*lookup=http", "producer .*properties=", `producer \S+ \S*%`,
		"send .* key=", "send .*ordering-key=", "send .*properties=", "send .*event-time=", "send .*delay=",
		"send .*sequence=", "send .*null=true", "send .*local=true"}
	receivingFeatures = []string{"consumer .*=exclusive", "consumer .*=shared", "consumer .*=failover",
		"consumer .*type=key", "consumer .*ranges=", "consumer .*durable=false",
		"consumer .*receipts=true", "consumer .*max-deliveries=", "consumer .*encrypted=true", "consumer .*schema=",
		"consumer .*pattern=true", `consumer \S+ \S+t1\S*,`, "consumer .*persistent=false",
		"consumer .*replicated=true",
		"consumer .*subscription-properties=", `consumer \S+ \S+ \S*%`, "reader ", "write .* watch", "nack ", "seek ",
		"ack .*cumulative=true", "cursor reset", "unsubscribe ", "namespace POST deduplication", "send .*txn="}
	// limitedFeatures need not meet each of the others, because they are rare or a kept difference keeps them apart.
	limitedFeatures = []string{"ack .*txn=", "abort ", "consumer .*compacted=true", "peek ", "stats ", "admits ",
		"later ", "producer .*mode=wait", "consumer .*any-order=true", "consumer .*index-acks=true",
		"write .*mode=fence", "write .*epoch=", "namespace POST messageTTL", "topic POST .*messageTTL",
		"topic POST .*producer_exception", "namespace POST .*producer_request_hold", "partitions ",
		"topic POST .*message_age.*eviction", "namespace POST .*message_age.*producer_", "producer .*(%E5%90%8D){25}"}
)

func TestSeedsCombineTheFeatures(t *testing.T) {
	features := slices.Concat(sendingFeatures, receivingFeatures, limitedFeatures)
	var scenarios []string
	for seed := range uint64(1500) {
		scenarios = append(scenarios, generate(rand.New(rand.NewPCG(seed, 0))).String())
	}
	using := map[string][]int{}
	for _, feature := range features {
		step := regexp.MustCompile("\n" + feature)
		for seed, text := range scenarios {
			if step.MatchString(text) {
				using[feature] = append(using[feature], seed)
			}
		}
		if len(using[feature]) == 0 {
			t.Errorf("no seed has %q", feature)
		}
	}
	for _, sending := range sendingFeatures {
		sends := func(seed int) bool { return slices.Contains(using[sending], seed) }
		for _, receiving := range receivingFeatures {
			if !slices.ContainsFunc(using[receiving], sends) {
				t.Errorf("no seed has both %q and %q", sending, receiving)
			}
		}
	}
}

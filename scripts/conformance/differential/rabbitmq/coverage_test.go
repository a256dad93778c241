package rabbitmq

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
)

// Each feature is a regular expression for the text of a scenario. Together they are what the manual lists under
// Mapping, but for the features of connections, which no generated scenario has.
var (
	sending = []string{
		`\npublish .* mandatory=true`, `\ntx select .*\npublish `, `\nhttp POST exchanges/`, `\nreply `, ` h\.CC=`,
		` h\.BCC=`, ` expiration=`, `\npublish .* priority=`, ` user-id=`, ` h\.n=[\[{]`,
	}
	routing = []string{
		` direct`, ` fanout`, ` topic`, ` headers`, ` x-consistent-hash`, ` x-local-random`, ` to=exchange`,
		` arg\.alternate-exchange=`, ` h\.x-delay=1500`, `\npolicy p "?\^\(\?!`,
	}
	receiving = []string{
		`\nconsume "?q`, `\nconsume .* exclusive=true`, `\nget `, `\nhttp POST queues/`, `\nreject`, `\nnack`,
	}
	queueArguments = []string{
		`x-message-ttl=`, `x-expires=`, `x-max-length=`, `x-max-length-bytes=`, `x-overflow=`, `x-max-priority=`,
		`x-dead-letter-exchange=`, `x-dead-letter-routing-key=`, `x-dead-letter-strategy=`, `x-delivery-limit=`,
		`x-single-active-consumer=`, `x-consumer-timeout=`,
	}
	consuming = []string{
		`\nconsume q prefetch=`, ` global=true`, ` x-priority=`, `\nack `, `\nrecover `, ` requeue=true`, `\ndelete `,
		`\ntx select .*\n(ack|nack|reject) `,
	}
	streamReading = []string{
		`x-stream-offset=first`, `x-stream-offset=last`, `x-stream-offset=next`, `x-stream-offset=int64`,
		`x-stream-offset=time`, `x-stream-offset=1h`, `x-stream-filter=`, `x-stream-match-unfiltered=`,
	}
)

func TestSeedsCombineTheFeatures(t *testing.T) {
	texts := make([]string, 3000)
	for seed := range texts {
		texts[seed] = generate(rand.New(rand.NewPCG(uint64(seed), 0))).String()
	}
	for _, pair := range [][2][]string{
		{sending, routing}, {sending, receiving}, {routing, receiving}, {queueArguments, consuming},
		{streamReading, routing}, {streamReading, {`x-stream-filter-value=`, `\ntx commit`}},
	} {
		for _, first := range pair[0] {
			has := regexp.MustCompile(first).MatchString
			with := slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return !has(text) })
			for _, second := range pair[1] {
				if !slices.ContainsFunc(with, regexp.MustCompile(second).MatchString) {
					t.Errorf("no seed combines %#q with %#q", first, second)
				}
			}
		}
	}
}

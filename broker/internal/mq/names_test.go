package mq

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
)

func TestTopicNames(t *testing.T) {
	for name, want := range map[Name]string{
		{"/", "orders.eu_1-a"}:      "orders.eu_1-a",
		{"/", "celery@host"}:        "celery_-40host",
		{"/", "a_-40"}:              "a__-2d40",
		{"/", "__consumer_offsets"}: "_-5f_consumer_offsets",
		{"/", ".."}:                 "_-2e.",
		{"/", "vhost.prod.orders"}:  "vhost_-2eprod.orders",
		{"prod", "orders"}:          "vhost.prod.orders",
		{"a.b", "é"}:                "vhost.a_-2eb._-c3_-a9",

		{"/", strings.Repeat("a", 250)}: strings.Repeat("a", 206) + "_-h3f3e35e0a775d9b1d5ec2eccca06381c41efedeb",
	} {
		if got := name.Topic(); got != want {
			t.Errorf("%q has topic %q, want %q", name, got, want)
		}
	}
}

func TestTopicNamesAreValidAndDistinct(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	parts := []string{"_", "-", ".", "/", "2e", "2f", "5f", "h", "vhost", "_-", strings.Repeat("/", 40)}
	draw := func(most int) (s string) {
		for range 1 + rng.IntN(most) {
			s += parts[rng.IntN(len(parts))]
		}
		return s
	}
	valid := regexp.MustCompile(`^[\w.-]+$`)
	seen := map[string]Name{}
	for range 30000 {
		name := Name{DefaultVHost, draw(5)}
		if rng.IntN(3) == 0 {
			name = Name{draw(2), draw(2)}
		}
		topic := name.Topic()
		tooLong := len(topic) > destination.MaxTopicName
		if other, ok := seen[topic]; ok && other != name || !valid.MatchString(topic) || tooLong {
			t.Fatalf("%q has topic %q, which is invalid or belongs to %q", name, topic, other)
		}
		seen[topic] = name
	}
}

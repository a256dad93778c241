package mosquitto

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// messageOptions are the features that any message can have, as steps and deliveries write them.
var messageOptions = []string{"qos=0", "qos=1", "qos=2", "retain", "format=", "expiry=", "type=", "response=",
	"correlation=", "user="}

// generatedSteps returns the lines of many seeds by their verb.
func generatedSteps() map[string][]string {
	lines := map[string][]string{}
	for seed := range uint64(500) {
		for _, step := range generate(rand.New(rand.NewPCG(seed, 0))).Steps {
			lines[step.Verb] = append(lines[step.Verb], step.String())
		}
	}
	return lines
}

func TestSeedsCombineFeatures(t *testing.T) {
	lines := generatedSteps()
	will := []string{"will-delay=", "clean=false", "websocket=", "session-expiry="}
	for _, option := range messageOptions {
		will = append(will, "will-"+option)
	}
	for _, c := range []struct {
		verb     string
		features []string
	}{
		{"publish", append([]string{"alias=", "size=", "count=", "sub-id=", "$x/", "^/", "//", `\xff`}, messageOptions...)},
		{"acl", []string{"read", "write", "+", "#"}},
		{"acl", []string{"deny", "own/"}},
		{"connect", []string{"login=", "will=", "version=4"}},
		{"connect", will},
		{"connect", []string{"version=3", "version=4", "level=", "clean=false", "will=", "websocket=", "keep-alive=",
			"password=", "ack=manual", "after=drop", "after=disconnect"}},
		{"connect", []string{"receive-max=", "alias-max=", "session-expiry=", "will=", "websocket=", "ack=manual"}},
		{"subscribe", []string{"qos=0", "qos=1", "qos=2", "no-local=", "as-published=", "handling=1", "handling=2",
			"sub-id=", "+", "#", "$x/"}},
		{"subscribe", []string{"$share/", "qos=0", "qos=1", "qos=2", "as-published=", "sub-id=", "+", "#"}},
	} {
		for i, a := range c.features {
			for _, b := range c.features[:i] {
				both := func(line string) bool { return strings.Contains(line, a) && strings.Contains(line, b) }
				if !exclusive(a, b) && !slices.ContainsFunc(lines[c.verb], both) {
					t.Errorf("no step %s has both %s and %s", c.verb, a, b)
				}
			}
		}
	}
}

// exclusive reports whether two features are values of one option.
func exclusive(a, b string) bool {
	name, _, _ := strings.Cut(a, "=")
	return strings.HasPrefix(b, name+"=")
}

// The recorded answers show that the features also reach subscribers other than the watcher.
func TestGoldenSeedsDeliverFeatures(t *testing.T) {
	traces, err := os.ReadFile("testdata/seeds.txt")
	if err != nil {
		t.Fatal(err)
	}
	answers := []string{"members: publish", "worker: publish", "watcher: connack assigned-id", "[abc]: connack present",
		"[abc]: pubrel", "[abc]': disconnect 0x8e"}
	for _, option := range append([]string{"dup", "sub-id="}, messageOptions...) {
		answers = append(answers, "[abc]: publish .* "+option)
	}
	for _, answer := range answers {
		if !regexp.MustCompile("  = " + answer).Match(traces) {
			t.Errorf("no golden seed has the answer %q", answer)
		}
	}
}

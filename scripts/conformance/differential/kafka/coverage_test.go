package kafka

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestSeedsCoverFeatures checks that generated scenarios have each feature, and each kind of record with each reader.
func TestSeedsCoverFeatures(t *testing.T) {
	var scenarios []string
	for seed := range uint64(500) {
		scenarios = append(scenarios, generate(rand.New(rand.NewPCG(seed, 0))).String())
	}
	// covered requires a scenario with steps that match the patterns, in their order.
	covered := func(steps ...string) {
		pattern := regexp.MustCompile(`\n` + strings.Join(steps, `(?s:.*)\n`))
		if !slices.ContainsFunc(scenarios, pattern.MatchString) {
			t.Errorf("no seed has the steps %q", steps)
		}
	}
	for _, written := range []string{
		"produce .*codec=gzip", "produce .*codec=snappy", "produce .*codec=lz4", "produce .*codec=zstd",
		"produce .*header=.*header=", "produce .*:null@", "produce .*:@", "produce .*by=", "end . commit", "end . abort",
		"create .*LogAppendTime", "create .*compression.type", "names .*t=",
	} {
		for _, reader := range []string{"fetch .*IsolationLevel=1", "fetch .*session=", "offset ", "acquire "} {
			covered(written, reader)
		}
	}
	for _, member := range []string{"join ", "beat ", "streams-beat "} {
		covered("names .*g=", member, "commit .*as=", "committed ")
		covered(member, "txn-commit .*as=", "committed ")
	}
	for _, steps := range [][]string{
		{"join .*instance="}, {"beat .*instance="}, {"join ", "beat ", "join "}, {"trim ", "fetch "}, {"grow ", "beat "},
		{"delete ", "create ", "fetch "}, {"epoch-end "}, {"coordinator "}, {"init .*old=", "add ", "end "},
		{"acquire .*accept:"}, {"ack .*release:", "acquire "}, {"ack .*reject:"}, {"ack .*renew:"},
		{`subscribe .*\|`}, {`subscribe .*\\Q`}, {`subscribe .*\\p`}, {"transactions regex="},
		{"grant ", "revoke ", "acls "}, {"quota ", "quotas "}, {"alter topic"}, {"replace topic"}, {"alter group"},
		{"allow ", "deny ", "produce .*user="}, {"allow .*prefixed", "commit .*user="},
		{"end . abort", "removed ", "consume "},
		{"scram ", "users"}, {"ack .*reject:", "dead-letters "}, {"alter .*copy.record", "dead-letters "},
	} {
		covered(steps...)
	}
}

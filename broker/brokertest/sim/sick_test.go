package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestSickBrokers runs the named schedules with lasting faults, and the short ones as pairs.
func TestSickBrokers(t *testing.T) {
	if *simTime > 0 || *simSeed != 0 || *simScenario != "" {
		return // asked for something else
	}
	s, plans := newSuite(t), sickScenarios
	s.paired = func(p Plan) bool { return strings.HasSuffix(p.Name, "-pause") }
	if testing.Short() {
		plans = plans[:1]
	}
	s.all(len(plans), func(i int) (string, uint64) { return plans[i].Name, 1 })
	s.report()
}

// shapeOf is the same for failed links among three brokers that differ only by the brokers' roles.
func shapeOf(links string) string {
	var all []string
	for _, to := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		renamed := strings.NewReplacer("a", to[:1], "b", to[1:2], "c", to[2:]).Replace(links)
		all = append(all, parseLinks(3, renamed).String())
	}
	return slices.Min(all)
}

func TestScenariosHaveEveryShapeOfFailedLinks(t *testing.T) {
	covered, shapes := map[string]bool{}, map[string]bool{}
	for _, p := range sickScenarios {
		if s := p.Steps[0]; strings.HasSuffix(s.Fault, "-links") && s.Fault != "slow-links" {
			covered[shapeOf(s.What)] = true
		}
	}
	for _, g := range linkCombinations() {
		shape := shapeOf(g.String())
		shapes[shape] = true
		if g.limit() > 0 && !covered[shape] {
			t.Errorf("no scenario has the shape of %s", g)
		}
	}
	if len(shapes) != 15 { // there are 16 directed graphs on three unlabelled nodes, and one has no edge
		t.Errorf("the combinations have %d shapes", len(shapes))
	}
}

func TestLimitOfFailedLinks(t *testing.T) {
	for _, c := range []struct {
		brokers int
		links   string
		want    time.Duration
	}{
		{3, "a>b", failedLinkLimit},
		{3, "a>b a>c b>a c>a", sickBrokerLimit},
		{3, "a>b b>c c>a", 0},
		{5, "a>b c>d", failedLinkLimit},
		{5, "a>c a>d b>c b>e", 0},     // a and b are set aside, and neither reaches c
		{5, "a>b b>c c>a", 0},         // a partition on these three has no majority
		{5, "a>b b>c c>d d>e e>a", 0}, // the metadata group has none
	} {
		if got := parseLinks(c.brokers, c.links).limit(); got != c.want {
			t.Errorf("%s among %d brokers: the limit is %s, want %s", c.links, c.brokers, got, c.want)
		}
	}
}

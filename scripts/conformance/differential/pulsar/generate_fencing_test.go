package pulsar

import "github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"

// fencingScenario lets producers compete for a topic. It writes frames, because the Go client cannot fence.
func (g *generator) fencingScenario(length int) harness.Scenario {
	request := func(options ...string) string {
		label := g.label("w")
		g.step("write", label, "connect", "topic=a", "notices=false") // fenced-notice
		g.step("write", append([]string{label, "claim", "topic=a"}, options...)...)
		return label
	}
	g.step("topic", "PUT", "a", g.broker())
	g.step("topic", "PUT", "a/subscription/s", g.broker())
	request("mode=" + g.pick("shared", "exclusive", "wait"))
	for round := 0; len(g.steps) < length; round++ {
		owner := request("mode=fence")
		g.step("write", owner, "send")
		mode := g.pick("shared", "exclusive", "wait")
		request("mode="+mode, when(round > 0 && mode == "exclusive", "epoch=0"))
		if g.oneIn(2) {
			g.step("write", owner, g.pick("close-producer", "end"))
		}
		if round > 0 && g.oneIn(3) {
			request("mode=exclusive", "epoch=0")
		}
	}
	g.step("stats", "a", g.broker())
	return harness.Scenario{Steps: g.steps}
}

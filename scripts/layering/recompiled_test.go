package layering

import (
	"slices"
	"strings"
	"testing"
)

// recompilingTests are the packages whose tests need both the broker and unexported names. Do not add to them.
var recompilingTests = within(internal, "frontend/httpapi", "mq/dispatch", "mq/registry", "pulsar/dispatch",
	"tenancy/translate")

// A package is compiled once more together with its internal tests. If its other tests start a cluster, so are the
// broker and all packages in between, for the tests, for vet, for staticcheck and for the race detector.
func TestTestsDoNotRecompileTheBroker(t *testing.T) {
	var found []string
	for line := range goLines(t, "list", "-test", "-deps", "-f", "{{.ImportPath}}", "./...") {
		tested, recompiled := strings.CutPrefix(line, module+"/broker ["+module+"/")
		if recompiled && tested != "broker.test]" {
			found = append(found, strings.TrimSuffix(tested, ".test]"))
		}
	}
	for _, pkg := range found {
		if !slices.Contains(recompilingTests, pkg) {
			t.Errorf("the tests of %s make Go compile the broker again: move those that start a cluster to %s/e2e, or "+
				"to broker/e2e", pkg, pkg)
		}
	}
	for _, pkg := range recompilingTests {
		if !slices.Contains(found, pkg) {
			t.Errorf("the tests of %s no longer compile the broker again: remove it from recompilingTests", pkg)
		}
	}
}

package layering

import (
	"slices"
	"testing"
)

// Only tests and the build tag may turn the switches on. Users import the other packages, or run their binary.
func TestUsersCannotTurnOnRarePaths(t *testing.T) {
	const switches = module + "/" + internal + "base/buggify/buggifytest"
	for _, p := range listPackages(t) {
		if slices.Contains(p.Imports, switches) {
			t.Errorf("%s imports %s outside its tests", p.ImportPath, switches)
		}
	}
	tagged := slices.Collect(goLines(t, "list", "-tags", "buggify", "-deps", "./cmd/flotilla"))
	if !slices.Contains(tagged, switches) {
		t.Error("the build tag buggify does not turn the switches on")
	}
}

package layering

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// measuringTests are the packages whose tests measure their whole process, so that no other test may share it.
var measuringTests = []string{"broker/e2e/fetches", "broker/kafka/kafkafuzz"}

var testDeclaration = regexp.MustCompile(`(?m)^func (Test|Fuzz)\w*\(\w+ \*testing\.[TF]\)`)

// Linking the broker takes several seconds for each package of tests, and longer for the race detector.
func TestSmallPackagesDoNotLinkTheBroker(t *testing.T) {
	const format = `{{range .Deps}}{{if eq . "` + module + `/broker"}}{{$.ImportPath}} {{$.Dir}}{{end}}{{end}}`
	var small []string
	for line := range goLines(t, "list", "-test", "-f", format, "./...") {
		pkg, dir, isTest := strings.Cut(strings.TrimPrefix(line, module+"/"), ".test ")
		if isTest && countTests(t, dir) <= 2 {
			small = append(small, pkg)
		}
	}
	slices.Sort(small)
	if !slices.Equal(small, measuringTests) {
		t.Errorf("%v link the broker for one or two tests, want only %v: move the tests to broker/e2e",
			small, measuringTests)
	}
}

func countTests(t *testing.T, dir string) (count int) {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		count += len(testDeclaration.FindAll(source, -1))
	}
	return count
}

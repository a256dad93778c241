package peercall

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The compiler finds a duplicate number only among the methods that have a name.
func TestEachMethodHasAName(t *testing.T) {
	source, err := os.ReadFile("peercall.go")
	if err != nil {
		t.Fatal(err)
	}
	if constants := regexp.MustCompile(`(?m)^(\t|const )\w+ += `).FindAll(source, -1); len(constants) != len(names) {
		t.Errorf("there are %d methods and %d names", len(constants), len(names))
	}
}

func TestNamesAreDistinct(t *testing.T) {
	seen := map[string]bool{}
	for _, name := range names {
		if seen[name] {
			t.Errorf("two methods have the name %s", name)
		}
		seen[name] = true
	}
}

// A number that is written outside the table would escape the check for duplicates.
func TestNoNumberOutsideTheTable(t *testing.T) {
	literal := regexp.MustCompile(`(calls\.Method\[.*\]\{\s*Number: \d|Number: 0x)\w*`)
	broker := os.DirFS("../../..")
	err := fs.WalkDir(broker, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(broker, path)
		if found := literal.Find(source); found != nil {
			t.Errorf("broker/%s has %q: add the method to package peercall", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

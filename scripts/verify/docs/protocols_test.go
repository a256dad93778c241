package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

var sectionHeading = regexp.MustCompile(`(?m)^## .*$`)

// TestProtocolPages checks that all protocol pages have the same sections, and an example for 'make test-examples'.
func TestProtocolPages(t *testing.T) {
	want := []string{"## Connect", "## Differences", "## Mapping", "## Limits", "## Security", "## Migrate"}
	documents(t, func(path, text string) {
		if filepath.Dir(path) != filepath.Join(root, "docs", "protocols") {
			return
		}
		p := parsePage(text)
		if got := sectionHeading.FindAllString(p.prose, -1); !slices.Equal(got, want) {
			t.Errorf("%s has the sections %q, want %q", path, got, want)
		}
		if !slices.ContainsFunc(p.blocks, func(b block) bool { return b.needsClients }) {
			t.Errorf("%s has no example marked <!-- run with clients -->", path)
		}
	})
}

package docs

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var runbookURL = regexp.MustCompile(`runbook_url: \S+/blob/main/(\S+)`)

// checkLink checks the file and the anchor of a link on the page at path. It does not follow external links.
func checkLink(path, link string) error {
	u, err := url.Parse(link)
	if err != nil || u.IsAbs() {
		return err
	}
	if u.Path != "" {
		path = filepath.Join(filepath.Dir(path), u.Path)
	}
	if u.Fragment == "" || !strings.HasSuffix(path, ".md") {
		_, err := os.Stat(path)
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !slices.Contains(parsePage(string(text)).anchors(), u.Fragment) {
		return fmt.Errorf("no heading has the anchor %q", u.Fragment)
	}
	return nil
}

func TestLinksLeadSomewhere(t *testing.T) {
	documents(t, func(path, text string) {
		for _, link := range parsePage(text).links() {
			if err := checkLink(path, link); err != nil {
				t.Errorf("%s links to %s: %v", path, link, err)
			}
		}
	})
	walk(t, "alerts.yml", func(path, text string) {
		for _, m := range runbookURL.FindAllStringSubmatch(text, -1) {
			if err := checkLink(filepath.Join(root, "README.md"), m[1]); err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
			}
		}
	})
}

func TestCheckLink(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.md")
	writeFile(t, path, "# First steps\n")
	for link, valid := range map[string]bool{
		"a.md": true, "#first-steps": true, "a.md#first-steps": true, "https://example.com/b.md": true,
		"b.md": false, "#first": false, "a.md#first": false, "b.md#first-steps": false,
	} {
		if err := checkLink(path, link); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid=%v", link, err, valid)
		}
	}
}

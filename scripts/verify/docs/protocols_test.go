package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// protocolPageBytesMax keeps a protocol's page short enough to read at once. The rest belongs on its reference page.
const protocolPageBytesMax = 8000

var (
	sectionHeading = regexp.MustCompile(`(?m)^## .*$`)

	// pinnedVersion matches the name and the version of a package for pip, Maven, npm's command and package.json.
	pinnedVersion = []*regexp.Regexp{
		regexp.MustCompile(`([\w.-]+)==(\d[\w.]*)`),
		regexp.MustCompile(`<artifactId>([\w.-]+)</artifactId>\s*<version>(\d+\.[\w.]+)<`),
		regexp.MustCompile(` ([\w@/.-]+)@(\d[\w.]*)`),
		regexp.MustCompile(`"([\w@/.-]+)": "(\d[\w.]*)"`),
	}
)

// protocolPages calls f with each page in docs/protocols.
func protocolPages(t *testing.T, f func(path, text string)) {
	t.Helper()
	documents(t, func(path, text string) {
		if filepath.Dir(path) == filepath.Join(root, "docs", "protocols") {
			f(path, text)
		}
	})
}

// TestProtocolPages checks that all protocol pages are short, have the same sections, link to their reference page, and
// have an example for 'make test-examples'.
func TestProtocolPages(t *testing.T) {
	want := []string{"## Connect", "## Programs", "## Migrate", "## Differences"}
	protocolPages(t, func(path, text string) {
		reference := "../reference/" + filepath.Base(path)
		if len(text) > protocolPageBytesMax {
			t.Errorf("%s has %d bytes, want at most %d: move details to %s",
				path, len(text), protocolPageBytesMax, reference)
		}
		p := parsePage(text)
		if got := sectionHeading.FindAllString(p.prose, -1); !slices.Equal(got, want) {
			t.Errorf("%s has the sections %q, want %q", path, got, want)
		}
		if !slices.Contains(p.links(), reference) {
			t.Errorf("%s has no link to %s", path, reference)
		}
		if !slices.ContainsFunc(p.blocks, func(b block) bool { return b.needsClients }) {
			t.Errorf("%s has no example that 'make test-examples' runs", path)
		}
	})
}

// addVersions adds the versions that a text pins to those of each package.
func addVersions(versions map[string][]string, text string) {
	for _, pattern := range pinnedVersion {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			versions[m[1]] = append(versions[m[1]], m[2])
		}
	}
}

// TestProgramsUseTestedClients checks that a page installs the version of a client that the conformance suites test,
// if they test that client.
func TestProgramsUseTestedClients(t *testing.T) {
	tested := map[string][]string{}
	for _, suffix := range []string{"requirements.txt", "pom.xml", "package.json"} {
		walk(t, suffix, func(path, text string) {
			if strings.Contains(path, "conformance") && !strings.Contains(path, "node_modules") {
				addVersions(tested, text)
			}
		})
	}
	compared := 0
	protocolPages(t, func(path, text string) {
		installed := map[string][]string{}
		addVersions(installed, text)
		for name, versions := range installed {
			if tested[name] == nil {
				continue
			}
			compared++
			if !slices.Contains(tested[name], versions[0]) {
				t.Errorf("%s installs %s %s, but the conformance suites test %q", path, name, versions[0], tested[name])
			}
		}
	})
	if compared == 0 {
		t.Error("no page installs a client of the conformance suites")
	}
}

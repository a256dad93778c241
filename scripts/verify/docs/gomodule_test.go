package docs

import (
	"debug/buildinfo"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// buildInOwnModule runs the first commands of the Go client's page on its first program, in a temporary directory
// beside a link to the checkout.
func buildInOwnModule(t *testing.T, checkout string) {
	text, err := os.ReadFile(filepath.Join(checkout, "docs/reference/go-client.md"))
	if err != nil {
		t.Fatal(err)
	}
	p := parsePage(string(text))
	parent := t.TempDir()
	work := filepath.Join(parent, "application")
	err = errors.Join(os.Mkdir(work, 0o700), os.Symlink(checkout, filepath.Join(parent, "flotilla")))
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(work, "main.go"), firstBlock(t, p, "go"))

	cmd := exec.CommandContext(t.Context(), "sh", "-exc", firstBlock(t, p, "sh"))
	cmd.Dir = work
	// Modules come only from the cache or a proxy, and the checksum database is not asked.
	cmd.Env = append(cmd.Environ(), "GOPROXY="+moduleProxies(t), "GONOPROXY=none", "GONOSUMDB=*", "GOWORK=off")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	info, err := buildinfo.ReadFile(filepath.Join(work, "orders"))
	if err != nil {
		t.Fatalf("the commands have not built the program: %v\n%s", err, out)
	}
	if info.Main.Path != "example.com/orders" {
		t.Errorf("the program was built in the module %q", info.Main.Path)
	}
}

func firstBlock(t *testing.T, p page, language string) string {
	t.Helper()
	i := slices.IndexFunc(p.blocks, func(b block) bool { return b.language == language })
	if i < 0 {
		t.Fatalf("the page has no %s block", language)
	}
	return p.blocks[i].code
}

// moduleProxies returns the configured GOPROXY without its fallback to the modules' own hosts.
func moduleProxies(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	proxies := strings.FieldsFunc(strings.TrimSpace(string(out)), func(r rune) bool { return r == ',' || r == '|' })
	proxies = slices.DeleteFunc(proxies, func(proxy string) bool { return proxy == "direct" })
	return strings.Join(append(proxies, "off"), ",")
}

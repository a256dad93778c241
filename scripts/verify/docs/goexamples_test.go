package docs

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestGoExamples compiles every go block as a program, without running it. An overlay places the programs in this
// module, so they can import its dependencies.
func TestGoExamples(t *testing.T) {
	if testing.Short() {
		t.Skip("runs the compiler")
	}
	module, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := map[string]string{}
	var packages []string
	documents(t, func(path, text string) {
		for _, b := range parsePage(text).blocks {
			if b.language != "go" {
				continue
			}
			if !strings.Contains(b.code, "package main\n") || !strings.Contains(b.code, "\nfunc main() {") {
				t.Errorf("%s:%d: a go block must be a complete program", path, b.line)
				continue
			}
			name := fmt.Sprintf("example%d", len(packages))
			source := filepath.Join(dir, name+".go")
			writeFile(t, source, fmt.Sprintf("//line %s:%d\n%s", strings.TrimPrefix(path, root+"/"), b.line, b.code))
			files[filepath.Join(module, "docs", name, "main.go")] = source
			packages = append(packages, "./docs/"+name)
		}
	})
	if len(packages) == 0 {
		t.Fatal("no Go examples found")
	}
	overlay, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		t.Fatal(err)
	}
	overlayFile := filepath.Join(dir, "overlay.json")
	writeFile(t, overlayFile, string(overlay))
	// With more than one package, go build neither links nor writes a binary.
	goBuild(t, append([]string{"-overlay", overlayFile, "./client"}, packages...)...)
	t.Logf("compiled %d examples", len(packages))
	t.Run("OutsideTheCheckout", func(t *testing.T) { buildInOwnModule(t, module) })
}

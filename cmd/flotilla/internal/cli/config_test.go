package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSyntaxErrorsNameTheirLine(t *testing.T) {
	for name, content := range map[string]string{
		"comma.json":      "{\r\n\"a\": 1,\r\n}\r\n",
		"quote.json":      "{\n\n\"a\": \"x\n}\n",
		"unfinished.json": "{\n\n\"a\": 1\n",
		"bare.toml":       "a = 1\n\nb = x\n",
		"repeated.toml":   "a = 1\n\na = 2\n",
		"colon.yaml":      "a: 1\n\nb: c: d\n",
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadConfigFile(path, nil); err == nil || !strings.Contains(err.Error(), "line 3: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package regexlimit

import (
	"strings"
	"testing"
)

func TestCompile(t *testing.T) {
	for expr, valid := range map[string]bool{
		`orders-[a-z0-9._-]{1,249}`:     true,
		`\pL{1,249}`:                    true,
		strings.Repeat("abc|", 1024):    true,
		"(":                             false,
		strings.Repeat("a", bytesMax+1): false,
		"(" + strings.Repeat("a", 3000) + "){1000}": false,
		strings.Repeat(`\pL`, 1000):                 false,
	} {
		if _, err := Compile(expr); (err == nil) != valid {
			t.Errorf("%.40s: %v", expr, err)
		}
	}
}

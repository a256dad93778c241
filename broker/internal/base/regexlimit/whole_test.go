package regexlimit

import "testing"

func TestCompileWhole(t *testing.T) {
	for expr, matches := range map[string]bool{
		`a.b`: true, `a|a\.b`: true, `a.*?`: true, `\Qa.b`: true, `\Qa.\Eb`: true, `a`: false, `a|b`: false, `\Qa.`: false,
	} {
		if re, err := CompileWhole(expr); err != nil || re.MatchString("a.b") != matches {
			t.Errorf("%s: want a match: %t, error: %v", expr, matches, err)
		}
	}
	if _, err := CompileWhole("a)(b"); err == nil {
		t.Error("unbalanced parentheses were accepted")
	}
}

// Package regexlimit refuses regular expressions that would take too much memory or time. A limit on the text is not
// enough, because a counted repetition multiplies it: 4 KB can compile to more than 100 MB.
package regexlimit

import (
	"fmt"
	"regexp"
	"regexp/syntax"
)

const (
	// bytesMax has room for an expression of 4 KiB with anchors or flags around it.
	bytesMax = 4200
	// sizeMax limits the characters and operators, with repetitions written out.
	sizeMax = 25_000
)

// Compile is regexp.Compile for an expression that a client has sent.
func Compile(expr string) (*regexp.Regexp, error) {
	if len(expr) > bytesMax {
		return nil, fmt.Errorf("the regular expression is too long: it has %d bytes", len(expr))
	}
	parsed, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if size(parsed) > sizeMax {
		return nil, fmt.Errorf("the regular expression has more than %d elements, with repetitions written out", sizeMax)
	}
	return regexp.Compile(expr)
}

func size(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass {
		n = 1 + len(re.Rune)/16 // a range is much smaller than an instruction
	}
	for _, sub := range re.Sub {
		n += size(sub) * max(re.Min, re.Max, 1)
	}
	return n
}

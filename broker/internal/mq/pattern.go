package mq

import (
	"fmt"
	"regexp/syntax"
	"strings"
)

const maxPatternBytes = 1024

// SplitPattern returns the RE2 expressions of a policy's pattern. A name must match include. It must not match exclude,
// which is empty unless the pattern begins with a negative lookahead.
func SplitPattern(pattern string) (include, exclude string, _ error) {
	if len(pattern) > maxPatternBytes {
		return "", "", fmt.Errorf("it exceeds %d bytes", maxPatternBytes)
	}
	if excluded, rest, ok := cutLookahead(pattern); ok {
		return "^" + rest, "^(?:" + excluded + ")", nil
	}
	return pattern, "", nil
}

// cutLookahead splits ^(?!EXCLUDED)REST. It fails if REST has an alternative that the lookahead does not cover.
func cutLookahead(expr string) (excluded, rest string, ok bool) {
	if expr, ok = strings.CutPrefix(expr, "^(?!"); !ok {
		return "", "", false
	}
	end := indexOutside(expr, ')')
	if end < 0 {
		return "", "", false
	}
	return expr[:end], expr[end+1:], indexOutside(expr[end+1:], '|') < 0
}

// indexOutside finds the first c that is in no group, class or escape. The text before such a c is a valid expression.
func indexOutside(expr string, c byte) int {
	for i := range len(expr) {
		if expr[i] == c {
			if _, err := syntax.Parse("(?:"+expr[:i]+")", syntax.Perl); err == nil {
				return i
			}
		}
	}
	return -1
}

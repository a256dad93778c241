package topology

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	maxPatternBytes        = 1024
	maxPatternInstructions = 4096 // repetition counts multiply the size of a compiled pattern
)

// pattern is a policy's regular expression. The syntax is RE2 with one addition, a negative lookahead at the start,
// because ^(?!amq\.).* is common in RabbitMQ policies.
type pattern struct{ include, exclude *regexp.Regexp }

func (p pattern) matches(name string) bool {
	return p.include.MatchString(name) && (p.exclude == nil || !p.exclude.MatchString(name))
}

func compilePattern(expr string) (p pattern, err error) {
	if len(expr) > maxPatternBytes {
		return p, fmt.Errorf("it exceeds %d bytes", maxPatternBytes)
	}
	if excluded, rest, ok := cutLookahead(expr); ok {
		if p.exclude, err = compileBounded("^(?:" + excluded + ")"); err != nil {
			return p, err
		}
		expr = "^" + rest
	}
	p.include, err = compileBounded(expr)
	return p, err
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

func compileBounded(expr string) (*regexp.Regexp, error) {
	parsed, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if program, err := syntax.Compile(parsed.Simplify()); err != nil || len(program.Inst) > maxPatternInstructions {
		return nil, fmt.Errorf("it compiles to more than %d instructions", maxPatternInstructions)
	}
	return regexp.Compile(expr)
}

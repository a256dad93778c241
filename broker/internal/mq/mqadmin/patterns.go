package mqadmin

import (
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// pattern is a name, or all names that begin with it.
type pattern struct {
	name     string
	prefixed bool
}

func (p pattern) covers(name string) bool {
	return name == p.name || p.prefixed && strings.HasPrefix(name, p.name)
}

const (
	alternativesMax = 256
	// An expression or an alternative beyond these is not translated.
	expressionBytesMax, alternativeBytesMax = 64 << 10, 2 * mq.MaxName
	// These stand for ^, $ and .* in an alternative. They are not UTF-8, so no literal contains them.
	begin, end, anything = "\xfd", "\xfe", "\xff"
)

// patternsOf translates a regular expression that is searched for in names. The patterns cover only names that it
// matches, line breaks in names aside. exact says that they cover all of them.
func patternsOf(expression string) (patterns []pattern, exact bool) {
	if len(expression) > expressionBytesMax {
		return nil, false
	}
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, false
	}
	texts := alternatives(tree.Simplify())
	exact = texts != nil
	for _, text := range texts {
		text, anchored := strings.CutPrefix(text, begin)
		text, closed := strings.CutSuffix(text, end)
		text, open := strings.CutSuffix(text, anything)
		p := pattern{text, open || !closed}
		if strings.Contains(text, begin) || strings.Contains(text, end) || strings.Contains(text, anything) {
			exact = false
			continue
		}
		exact = exact && (anchored || p == pattern{"", true})
		if p != (pattern{}) {
			patterns = append(patterns, p)
		}
	}
	return patterns, exact
}

// alternatives multiplies an expression out. It returns nil if that is impossible, or gives too many.
func alternatives(re *syntax.Regexp) (out []string) {
	switch re.Op {
	case syntax.OpEmptyMatch:
		return []string{""}
	case syntax.OpBeginText:
		return []string{begin}
	case syntax.OpEndText:
		return []string{end}
	case syntax.OpCapture:
		return alternatives(re.Sub[0])
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return []string{string(re.Rune)}
		}
	case syntax.OpStar:
		if op := re.Sub[0].Op; op == syntax.OpAnyChar || op == syntax.OpAnyCharNotNL {
			return []string{anything}
		}
	case syntax.OpCharClass: // the parser turns a|b into [ab]
		for span := range slices.Chunk(re.Rune, 2) {
			for r := span[0]; r <= span[1] && len(out) <= alternativesMax; r++ {
				out = append(out, string(r))
			}
		}
	case syntax.OpQuest, syntax.OpAlternate, syntax.OpConcat:
		out = combine(re)
	}
	if len(out) > alternativesMax {
		return nil
	}
	return out
}

func combine(re *syntax.Regexp) (out []string) {
	if re.Op != syntax.OpAlternate {
		out = []string{""}
	}
	for _, sub := range re.Sub {
		tails := alternatives(sub)
		if tails == nil || len(out) > alternativesMax {
			return nil
		}
		if re.Op != syntax.OpConcat {
			out = append(out, tails...)
			continue
		}
		if len(out)*len(tails) > alternativesMax || longest(out)+longest(tails) > alternativeBytesMax {
			return nil
		}
		heads := out
		out = nil
		for _, head := range heads {
			out = append(out, Map(tails, func(tail string) string { return head + tail })...)
		}
	}
	return out
}

func longest(texts []string) (bytes int) {
	for _, text := range texts {
		bytes = max(bytes, len(text))
	}
	return bytes
}

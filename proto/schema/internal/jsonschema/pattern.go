package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// maxPatternSize limits the regular expressions of a schema, with counted repetitions written out.
const maxPatternSize = 200_000

// regexpBytes is the fixed memory of a compiled regular expression.
const regexpBytes = 512

var (
	escape = regexp.MustCompile(`\\(u[0-9a-fA-F]{4}|.)`)
	// ecmaOnly matches lookaround, backreferences and large counts, which are valid in JSON Schema but not in RE2.
	ecmaOnly = regexp.MustCompile(`\(\?<?[=!]|\\[1-9k]|[0-9]{4},?\}`)
	// javaOnly matches atomic groups, possessive counts and further escapes, which Confluent's registry accepts.
	javaOnly = regexp.MustCompile(`\(\?>|[*+?}]\+|\\[pP]\{|\\[ceGhHRVXZ]`)
)

// pattern is a regular expression. A schema with one that RE2 cannot run can be registered and compared, but a value
// that needs it fails validation.
type pattern struct {
	source string
	re     *regexp.Regexp // nil if RE2 cannot run it
	size   int
}

func (p *pattern) String() string { return p.source }

func (p *pattern) MatchString(s string) bool {
	if p.re == nil {
		panic(abort{fmt.Errorf("pattern %q cannot be checked: it is not RE2 syntax", p.source)})
	}
	if p.tooSlowFor(s) {
		panic(abort{fmt.Errorf("a string of %d bytes is too long to check against pattern %q", len(s), p.source)})
	}
	return p.re.MatchString(s)
}

// tooSlowFor bounds a single match, which cannot be interrupted.
func (p *pattern) tooSlowFor(s string) bool { return int64(p.size)*int64(len(s)) > 1<<28 }

// patterns compiles the regular expressions of one schema.
type patterns struct {
	compiled map[string]*pattern
	size     int
	memory   int  // estimated, in bytes
	lax      bool // accept javaOnly
}

func (ps *patterns) compile(source string) (lib.Regexp, error) {
	if p := ps.compiled[source]; p != nil {
		return p, nil
	}
	expr := escape.ReplaceAllStringFunc(source, func(e string) string {
		if len(e) == len(`\u0000`) {
			return `\x{` + e[2:] + `}`
		}
		return e
	})
	p := &pattern{source: source}
	tree, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		if ecmaOnly.MatchString(source) || ps.lax && javaOnly.MatchString(source) {
			return p, nil
		}
		return nil, err
	}
	p.size = expandedSize(tree)
	ps.size += p.size
	ps.memory += regexpBytes + compiledBytes(tree)
	if ps.size > maxPatternSize {
		return nil, errors.New("the schema's regular expressions are too large")
	}
	if p.re, err = regexp.Compile(expr); err != nil {
		return nil, err
	}
	if ps.compiled == nil {
		ps.compiled = map[string]*pattern{}
	}
	ps.compiled[source] = p
	return p, nil
}

func expandedSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += expandedSize(sub) * max(1, re.Min, re.Max)
	}
	return size
}

// compiledBytes assumes that each repetition has its own copy of a character class, as it has in an anchored pattern.
func compiledBytes(re *syntax.Regexp) int {
	const instructionBytes, runeBytes = 64, 6
	n := instructionBytes + runeBytes*len(re.Rune)
	if re.Op == syntax.OpLiteral {
		n = instructionBytes * len(re.Rune)
	}
	for _, sub := range re.Sub {
		n += compiledBytes(sub) * max(1, re.Min, re.Max)
	}
	return n
}

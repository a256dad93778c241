package topology

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"sync"
	"weak"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	maxPatternInstructions = 4096 // repetition counts multiply the size of a compiled pattern
	// maxKeptSize is the size up to which an expression stays compiled: instructions, times the characters and ends of
	// ranges in them. Package regexp can store each of these with each instruction.
	maxKeptSize = 512
)

// pattern is a policy's regular expression. The syntax is RE2 with one addition, a negative lookahead at the start,
// because ^(?!amq\.).* is common in RabbitMQ policies.
type pattern struct{ include, exclude *expression }

func (p pattern) matches(name string) bool {
	return p.include.compiled().MatchString(name) && (p.exclude == nil || !p.exclude.compiled().MatchString(name))
}

func (p pattern) large() bool {
	return p.include.kept == nil || p.exclude != nil && p.exclude.kept == nil
}

func compilePattern(expr string) (p pattern, err error) {
	include, exclude, err := mq.SplitPattern(expr)
	if err == nil && exclude != "" {
		p.exclude, err = compileBounded(exclude)
	}
	if err != nil {
		return p, err
	}
	p.include, err = compileBounded(include)
	return p, err
}

// expression is a valid regular expression. A few bytes can compile to hundreds of kilobytes, so the garbage collector
// may drop a large program, which is then compiled again.
type expression struct {
	text string
	kept *regexp.Regexp // nil for a large program

	mu    sync.Mutex
	large weak.Pointer[regexp.Regexp]
}

func (e *expression) compiled() *regexp.Regexp {
	if e.kept != nil {
		return e.kept
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	re := e.large.Value()
	if re == nil {
		re = regexp.MustCompile(e.text)
		e.large = weak.Make(re)
	}
	return re
}

func compileBounded(text string) (*expression, error) {
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil || len(program.Inst) > maxPatternInstructions {
		return nil, fmt.Errorf("it compiles to more than %d instructions", maxPatternInstructions)
	}
	re, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	characters := 1
	for _, instruction := range program.Inst {
		characters += len(instruction.Rune)
	}
	if len(program.Inst)*characters > maxKeptSize {
		return &expression{text: text, large: weak.Make(re)}, nil
	}
	return &expression{text: text, kept: re}, nil
}

package account

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/regexlimit"
)

const (
	expressionBytesMax = 4096
	// instructionsMax bounds a compiled expression, and so the time of a match.
	instructionsMax = 5000

	// cacheBytesMax bounds the compiled expressions of a process. The other two estimate what one of them takes.
	cacheBytesMax                        = 32 << 20
	entryOverheadBytes, instructionBytes = 2048, 160

	// exclusionStart begins the only lookahead that is supported. The text up to its parenthesis must not match.
	exclusionStart = "^(?!"
	// exclusionParenthesesMax bounds the search for that parenthesis.
	exclusionParenthesesMax = 32
)

// compiled is an expression of a permission. It matches nothing if err is set.
type compiled struct {
	included *regexp.Regexp
	excluded *regexp.Regexp // may be nil
	err      error
	bytes    int
}

// CheckExpression returns why an expression cannot be part of a permission.
func CheckExpression(expression string) error {
	if len(expression) > expressionBytesMax {
		return fmt.Errorf("the expression %.40q is longer than %d bytes", expression, expressionBytesMax)
	}
	if err := cache.get(expression).err; err != nil {
		return fmt.Errorf("the expression %.100q is not supported: %.200v", expression, err)
	}
	return nil
}

// matches searches a name for an expression. As in RabbitMQ, the empty expression matches only the empty name.
func matches(expression, name string) bool {
	switch {
	case matchesAll(expression):
		return true
	case expression == "", len(name) > nameBytesMax:
		return name == ""
	}
	c := cache.get(expression)
	return c.err == nil && c.included.MatchString(name) && (c.excluded == nil || !c.excluded.MatchString(name))
}

func compile(expression string) *compiled {
	c := &compiled{bytes: entryOverheadBytes + len(expression)}
	if excluded, rest, ok := cutExclusion(expression); ok {
		c.excluded = c.add("^(?:" + excluded + ")")
		expression = "^(?:" + rest + ")"
	}
	c.included = c.add(expression)
	return c
}

// add compiles a part of the expression, and counts its memory. It returns nil after an error.
func (c *compiled) add(part string) *regexp.Regexp {
	re, err := regexlimit.Compile(part)
	if err != nil {
		c.err = err
		return nil
	}
	tree, _ := syntax.Parse(part, syntax.Perl) // Compile has taken both steps without an error
	program, _ := syntax.Compile(tree.Simplify())
	if len(program.Inst) > instructionsMax {
		c.err = fmt.Errorf("it has more than %d elements, with repetitions written out", instructionsMax)
		return nil
	}
	for _, inst := range program.Inst {
		c.bytes += instructionBytes + 8*len(inst.Rune)
	}
	return re
}

// cutExclusion splits ^(?!EXCLUDED)REST. Go's syntax has no lookahead, but this form is common in permissions.
func cutExclusion(expression string) (excluded, rest string, ok bool) {
	text, ok := strings.CutPrefix(expression, exclusionStart)
	if !ok || strings.Contains(text, `\Q`) {
		return "", "", false
	}
	for end, tried := 0, 0; end < len(text) && tried < exclusionParenthesesMax; end++ {
		if text[end] != ')' {
			continue
		}
		tried++
		if _, err := syntax.Parse(text[:end], syntax.Perl); err != nil {
			continue // this parenthesis is escaped, is in a class, or closes an inner group
		}
		// The lookahead would not apply to a second alternative. The group keeps the parser from merging alternatives.
		after, err := syntax.Parse("()"+text[end+1:], syntax.Perl)
		return text[:end], text[end+1:], err == nil && after.Op != syntax.OpAlternate
	}
	return "", "", false
}

// expressionCache keeps compiled expressions across changes of the accounts. It is emptied when it is full.
type expressionCache struct {
	entries sync.Map // of *compiled, by expression

	mu    sync.Mutex // serialises additions
	bytes int
}

var cache expressionCache

func (e *expressionCache) get(expression string) *compiled {
	if c, ok := e.entries.Load(expression); ok {
		return c.(*compiled)
	}
	c := compile(expression)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.bytes += c.bytes
	if e.bytes > cacheBytesMax {
		e.entries.Clear()
		e.bytes = c.bytes
	}
	e.entries.Store(expression, c)
	return c
}

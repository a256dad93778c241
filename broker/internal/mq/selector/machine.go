package selector

import (
	"math"
	"unicode/utf8"
)

// bytesPerStep is how many bytes of a program, or of a text that LIKE scans, count as one step. Comparing two texts
// is faster by comparisonSpeedup.
const bytesPerStep, comparisonSpeedup = 8, 64

// machine runs a program on one message.
type machine struct {
	convert bool // see ConvertStrings
	fuel    int  // bytes that it may still process; the result is void if this is negative
}

func (m *machine) run(code string, lookup Lookup) value {
	stack := make([]value, 0, 8)
	for m.fuel -= len(code); code != ""; {
		if m.fuel < 0 {
			return null
		}
		op, operand, top := opcode(code[0]), "", len(stack)-1
		code = code[1:]
		if op >= opIdentifier {
			operand, code = cutOperand(code)
		}
		switch op {
		case opIdentifier:
			stack = append(stack, valueOf(lookup(operand)))
		case opNull, opTrue, opFalse, opText, opInteger, opFloat:
			stack = append(stack, literal(op, operand))
		case opNot, opIsNull, opIsNotNull, opIn, opNotIn, opLike, opNotLike:
			stack[top] = m.test(op, stack[top], operand)
		case opBetween, opNotBetween:
			stack = append(stack[:top-2], m.between(op, stack[top-2], stack[top-1], stack[top]))
		default:
			stack = append(stack[:top-1], m.combine(op, stack[top-1], stack[top]))
		}
	}
	return m.condition(stack[0])
}

func literal(op opcode, operand string) value {
	switch op {
	case opTrue, opFalse:
		return truth(op == opTrue)
	case opText:
		return value{kind: text, text: operand}
	case opInteger:
		return exact(int64(bitsOf(operand)))
	case opFloat:
		return approximate(math.Float64frombits(bitsOf(operand)))
	}
	return null
}

// as returns v in a place where kind k is expected.
func (m *machine) as(k kind, v value) value {
	if m.convert {
		return v.converted(k)
	}
	return v
}

// condition returns v in a place where a condition is expected. A value of another kind is false.
func (m *machine) condition(v value) value {
	if v.kind == unknown {
		return null
	}
	return truth(m.as(boolean, v) == yes)
}

func (m *machine) combine(op opcode, a, b value) value {
	m.fuel -= min(len(a.text), len(b.text)) / comparisonSpeedup
	operator := operators[op]
	switch op {
	case opOr, opAnd:
		return connect(operator, m.condition(a), m.condition(b))
	case opEqual:
		return equal(m.as(b.kind, a), m.as(a.kind, b))
	case opUnequal:
		return negate(equal(m.as(b.kind, a), m.as(a.kind, b)))
	}
	if x, y := m.as(number, a), m.as(number, b); x.kind == number && y.kind == number {
		a, b = x, y
	}
	switch {
	case op <= opAtLeast:
		return compare(operator, a, b)
	case op == opAdd && a.kind == text:
		joined := concatenate(a.text, b)
		m.fuel -= len(joined.text)
		return joined
	}
	return calculate(operator, a, b)
}

func (m *machine) between(op opcode, v, low, high value) value {
	if op == opNotBetween {
		return connect("OR", m.combine(opLess, v, low), m.combine(opGreater, v, high))
	}
	return connect("AND", m.combine(opAtLeast, v, low), m.combine(opAtMost, v, high))
}

func (m *machine) test(op opcode, v value, operand string) value {
	switch {
	case op == opNot:
		return negate(m.condition(v))
	case op == opIsNull, op == opIsNotNull:
		return truth((v.kind == unknown) == (op == opIsNull))
	case v.kind == unknown:
		return null
	case v.kind != text && (op == opIn || op == opNotIn):
		return null
	case v.kind != text:
		return truth(op == opNotLike)
	case op == opIn, op == opNotIn:
		return truth(contains(operand, v.text) == (op == opIn))
	}
	return truth(m.like(v.text, operand) == (op == opLike))
}

func contains(list, s string) bool {
	for list != "" {
		item, rest := cutOperand(list)
		if item == s {
			return true
		}
		list = rest
	}
	return false
}

// like matches a pattern. After a mismatch, only the last anyText takes one more character. So the time is at most in
// proportion to the product of both lengths.
func (m *machine) like(s, pattern string) bool {
	var retryText, retryPattern string
	for ; m.fuel >= 0; m.fuel-- {
		switch {
		case pattern != "" && pattern[0] == anyText:
			pattern = pattern[1:]
			if pattern == "" {
				return true
			}
			retryText, retryPattern = s, pattern
		case s == "":
			return pattern == ""
		case pattern != "" && pattern[0] == anyCharacter:
			s, pattern = skipCharacter(s), pattern[1:]
		case pattern != "" && pattern[0] == s[0]:
			s, pattern = s[1:], pattern[1:]
		case retryText == "":
			return false
		default:
			retryText = skipCharacter(retryText)
			s, pattern = retryText, retryPattern
		}
	}
	return false
}

func skipCharacter(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return s[size:]
}

package selector

import (
	"strings"
	"unicode/utf8"
)

// parser has one method for each level of precedence, from the lowest to the highest. Each appends the instructions of
// an expression to the program, and returns the expression's kind.
type parser struct {
	lexer
	program
	depth        int
	patternBytes int
}

// require checks the kind of an operand.
func (p *parser) require(want, have kind) {
	if have == numberOrText && want != boolean {
		p.extended = p.extended || want == text
	} else if have != unknown && have != want {
		p.fail("expected %v before this point, found %v", want, have)
	}
}

func (p *parser) nested(parse func() kind) kind {
	if p.depth++; p.depth > MaxDepth {
		p.fail("it is nested more than %d deep", MaxDepth)
	}
	k := parse()
	p.depth--
	return k
}

// chain parses operands of kind k with left-associative operators between them.
func (p *parser) chain(k kind, next func() kind, ops ...string) kind {
	for left := next(); ; left = k {
		operator := p.accept(ops...)
		if operator == "" {
			return left
		}
		p.require(k, left)
		p.require(k, next())
		p.emitOperator(operator)
	}
}

func (p *parser) disjunction() kind { return p.chain(boolean, p.conjunction, "OR") }
func (p *parser) conjunction() kind { return p.chain(boolean, p.negation, "AND") }

func (p *parser) negation() kind {
	if p.accept("NOT") == "" {
		return p.equality()
	}
	p.require(boolean, p.nested(p.negation))
	p.emit(opNot)
	return boolean
}

func (p *parser) equality() kind {
	k, bare := p.predicate()
	for {
		switch operator := p.accept("=", "<>", "IS"); operator {
		case "":
			return k
		case "IS":
			p.nullTest()
		default:
			_, bareRight := p.predicate()
			bare = bare || bareRight
			p.emitOperator(operator)
		}
		p.extended = p.extended || bare
		k, bare = boolean, true
	}
}

func (p *parser) nullTest() {
	op := opIsNull
	if p.accept("NOT") != "" {
		op = opIsNotNull
	}
	p.expect("NULL")
	p.emit(op)
}

// predicate also reports whether it has parsed a condition without parentheses around it.
func (p *parser) predicate() (k kind, bare bool) {
	if p.accept("NOT") != "" { // on the right of an equality
		p.require(boolean, p.nested(p.signed))
		p.emit(opNot)
		return boolean, true
	}
	k = p.sum()
	if operator := p.accept("<", "<=", ">", ">="); operator != "" {
		p.require(number, k)
		p.require(number, p.sum())
		p.emitOperator(operator)
		return boolean, true
	}
	negated := p.accept("NOT") != ""
	either := func(plain, opposite opcode) opcode {
		if negated {
			return opposite
		}
		return plain
	}
	switch {
	case p.accept("BETWEEN") != "":
		p.require(number, k)
		p.require(number, p.sum())
		p.expect("AND")
		p.require(number, p.sum())
		p.emit(either(opBetween, opNotBetween))
	case p.accept("IN") != "":
		p.require(text, k)
		p.emitWith(either(opIn, opNotIn), p.list())
	case p.accept("LIKE") != "":
		p.require(text, k)
		p.emitWith(either(opLike, opNotLike), p.pattern())
	case negated:
		p.expected("BETWEEN, IN or LIKE")
	default:
		return k, false
	}
	return boolean, true
}

func (p *parser) stringLiteral() string {
	t := p.token
	if t.class != stringLiteral {
		p.expected("a string")
	}
	p.advance()
	return t.text
}

// list compiles the operand of IN.
func (p *parser) list() string {
	p.expect("(")
	list := appendOperand(nil, p.stringLiteral())
	for p.accept(",") != "" {
		list = appendOperand(list, p.stringLiteral())
	}
	p.expect(")")
	return string(list)
}

// pattern compiles the operand of LIKE.
func (p *parser) pattern() string {
	like, escape := p.stringLiteral(), ""
	if p.accept("ESCAPE") != "" {
		if escape = p.stringLiteral(); utf8.RuneCountInString(escape) != 1 {
			p.fail("ESCAPE takes one character")
		}
	}
	if p.patternBytes += len(like); p.patternBytes > MaxPatternBytes {
		p.fail("its patterns have more than %d bytes in all", MaxPatternBytes)
		return ""
	}
	var out strings.Builder
	escaped := false
	for c := range strings.SplitSeq(like, "") {
		switch {
		case !escaped && c == escape:
			escaped = true
		case !escaped && c == "%":
			out.WriteByte(anyText)
		case !escaped && c == "_":
			out.WriteByte(anyCharacter)
		case escaped && c != escape && c != "%" && c != "_": // there is nothing to escape
			out.WriteString(escape + c)
			escaped = false
		default:
			out.WriteString(c)
			escaped = false
		}
	}
	if escaped {
		out.WriteString(escape)
		p.extended = true
	}
	return out.String()
}

// sum also joins strings. The left operand decides what + does.
func (p *parser) sum() kind {
	left := p.product()
	for {
		operator := p.accept("+", "-")
		if operator == "" {
			return left
		}
		right := p.product()
		p.emitOperator(operator)
		undecided := left == unknown || left == numberOrText
		if operator == "+" && (left == text || undecided && right == text) {
			left, p.extended = text, true
			continue
		}
		p.require(number, left)
		p.require(number, right)
		if operator == "-" {
			left = number
		} else if left == unknown {
			left = numberOrText
		}
	}
}

func (p *parser) product() kind { return p.chain(number, p.signed, "*", "/", "%") }

func (p *parser) signed() kind {
	sign := p.accept("+", "-")
	if p.token.class == numberLiteral { // with its sign, so that the smallest integer is in range
		v, err := parseNumber(sign + p.token.text)
		if err != nil {
			p.fail("the number %.40s is invalid or out of range", p.token.text)
		}
		p.advance()
		p.emitNumber(v)
		return number
	}
	if sign == "" {
		return p.primary()
	}
	p.emitNumber(exact(0))
	p.require(number, p.nested(p.signed))
	p.emitOperator(sign)
	return number
}

func (p *parser) primary() kind {
	switch t := p.token; {
	case t.class == stringLiteral:
		p.emitWith(opText, p.stringLiteral())
		return text
	case t.class == identifier:
		p.advance()
		p.emitWith(opIdentifier, t.text)
		return unknown
	case p.accept("TRUE") != "":
		p.emit(opTrue)
		return boolean
	case p.accept("FALSE") != "":
		p.emit(opFalse)
		return boolean
	case p.accept("(") != "":
		k := p.nested(p.disjunction)
		p.expect(")")
		return k
	case p.accept("NULL") == "":
		p.expected("a value")
	}
	p.emit(opNull)
	return unknown
}

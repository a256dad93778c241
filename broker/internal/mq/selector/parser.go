package selector

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

type expression struct {
	kind kind
	eval func(Lookup) value
}

func constant(v value) expression { return expression{v.kind, func(Lookup) value { return v }} }

// then returns the expression that applies f to the value of e.
func (e expression) then(k kind, f func(value) value) expression {
	return expression{k, func(l Lookup) value { return f(e.eval(l)) }}
}

// parser has one method for each level of precedence, from the lowest to the highest.
type parser struct {
	lexer
	convert      bool
	depth        int
	patternBytes int
}

// require returns e as an operand of kind k.
func (p *parser) require(k kind, e expression) expression {
	if e.kind != unknown && e.kind != k {
		p.fail("expected %v before this point, found %v", k, e.kind)
	}
	if p.convert && e.kind == unknown {
		return e.then(k, func(v value) value { return v.converted(k) })
	}
	return e
}

func (p *parser) nested(parse func() expression) expression {
	if p.depth++; p.depth > MaxDepth {
		p.fail("it is nested more than %d deep", MaxDepth)
	}
	e := parse()
	p.depth--
	return e
}

// chain parses operands of kind k with left-associative operators between them.
func (p *parser) chain(k kind, next func() expression, f func(string, value, value) value, ops ...string) expression {
	for e := next(); ; {
		operator := p.accept(ops...)
		if operator == "" {
			return e
		}
		a, b := p.require(k, e), p.require(k, next())
		e = expression{k, func(l Lookup) value { return f(operator, a.eval(l), b.eval(l)) }}
	}
}

func (p *parser) disjunction() expression { return p.chain(boolean, p.conjunction, connect, "OR") }
func (p *parser) conjunction() expression { return p.chain(boolean, p.negation, connect, "AND") }

func (p *parser) negation() expression {
	if p.accept("NOT") != "" {
		return p.require(boolean, p.nested(p.negation)).then(boolean, negate)
	}
	return p.predicate()
}

func (p *parser) predicate() expression {
	e := p.sum()
	if operator := p.accept("=", "<>", "<", "<=", ">", ">="); operator != "" {
		return p.comparison(operator, e, p.sum())
	}
	is, negated := p.accept("IS") != "", p.accept("NOT") != ""
	switch {
	case is:
		p.expect("NULL")
		return e.then(boolean, func(v value) value { return truth((v.kind == unknown) != negated) })
	case p.accept("BETWEEN") != "":
		return p.between(p.require(number, e), negated)
	case p.accept("IN") != "":
		return testString(p.require(text, e), p.list(), negated)
	case p.accept("LIKE") != "":
		return testString(p.require(text, e), p.pattern(), negated)
	case negated:
		p.expected("BETWEEN, IN or LIKE")
	}
	return e
}

func (p *parser) comparison(operator string, a, b expression) expression {
	if operator != "=" && operator != "<>" {
		a, b = p.require(number, a), p.require(number, b)
	}
	convert := p.convert
	return expression{boolean, func(l Lookup) value {
		x, y := a.eval(l), b.eval(l)
		if convert {
			x, y = x.converted(y.kind), y.converted(x.kind)
		}
		return compare(operator, x, y)
	}}
}

func (p *parser) between(e expression, negated bool) expression {
	low := p.require(number, p.sum())
	p.expect("AND")
	high := p.require(number, p.sum())
	return expression{boolean, func(l Lookup) value {
		v := e.eval(l)
		if negated {
			return connect("OR", compare("<", v, low.eval(l)), compare(">", v, high.eval(l)))
		}
		return connect("AND", compare(">=", v, low.eval(l)), compare("<=", v, high.eval(l)))
	}}
}

func testString(e expression, test func(string) bool, negated bool) expression {
	return e.then(boolean, func(v value) value {
		if v.kind == unknown {
			return null
		}
		return truth(v.kind == text && test(v.text) != negated)
	})
}

func (p *parser) stringLiteral() string {
	t := p.token
	if t.class != stringLiteral {
		p.expected("a string")
	}
	p.advance()
	return t.text
}

func (p *parser) list() func(string) bool {
	p.expect("(")
	set := map[string]bool{p.stringLiteral(): true}
	for p.accept(",") != "" {
		set[p.stringLiteral()] = true
	}
	p.expect(")")
	return func(s string) bool { return set[s] }
}

// pattern compiles the operand of LIKE. Matching takes time in proportion to the lengths of the pattern and the value.
func (p *parser) pattern() func(string) bool {
	like, escape := p.stringLiteral(), ""
	if p.accept("ESCAPE") != "" {
		if escape = p.stringLiteral(); utf8.RuneCountInString(escape) != 1 {
			p.fail("ESCAPE takes one character")
		}
	}
	if p.patternBytes += len(like); p.patternBytes > MaxPatternBytes {
		p.fail("its patterns have more than %d bytes in all", MaxPatternBytes)
		return nil
	}
	var out strings.Builder
	escaped := false
	for c := range strings.SplitSeq(like, "") {
		switch {
		case !escaped && c == escape:
			escaped = true
		case !escaped && c == "%":
			out.WriteString(".*")
		case !escaped && c == "_":
			out.WriteString(".")
		default:
			out.WriteString(regexp.QuoteMeta(c))
			escaped = false
		}
	}
	if escaped {
		p.fail("the pattern ends with its escape character")
	}
	return regexp.MustCompile("(?s)^" + out.String() + "$").MatchString
}

func (p *parser) sum() expression     { return p.chain(number, p.product, calculate, "+", "-") }
func (p *parser) product() expression { return p.chain(number, p.signed, calculate, "*", "/", "%") }

func (p *parser) signed() expression {
	sign := p.accept("+", "-")
	if p.token.class == numberLiteral { // with its sign, so that the smallest integer is in range
		v, err := parseNumber(sign + p.token.text)
		if err != nil {
			p.fail("the number %.40s is invalid or out of range", p.token.text)
		}
		p.advance()
		return constant(v)
	}
	if sign == "" {
		return p.primary()
	}
	return p.require(number, p.nested(p.signed)).then(number, func(v value) value { return calculate(sign, exact(0), v) })
}

func (p *parser) primary() expression {
	switch t := p.token; {
	case t.class == stringLiteral:
		return constant(valueOf(p.stringLiteral()))
	case t.class == identifier:
		p.advance()
		return expression{unknown, func(l Lookup) value { return valueOf(l(t.text)) }}
	case p.accept("TRUE", "FALSE") != "":
		return constant(truth(t.text == "TRUE"))
	case p.accept("(") != "":
		e := p.nested(p.disjunction)
		p.expect(")")
		return e
	case p.accept("NULL") == "":
		p.expected("a value")
	}
	return constant(null)
}

package selector

import (
	"cmp"
	"math"
	"reflect"
	"strconv"
	"strings"
)

type kind uint8

const (
	unknown kind = iota // of a value: NULL; of an expression: not known before it is evaluated
	boolean
	number
	text
	opaque
	numberOrText // of a sum that begins with an identifier
)

func (k kind) String() string {
	return [...]string{"NULL", "a condition", "a number", "a string", "an object", "a sum"}[k]
}

type value struct {
	kind    kind
	exact   bool // the number is in integer as well as in float
	integer int64
	float   float64
	text    string
}

var (
	null value
	yes  = value{kind: boolean, integer: 1}
	no   = value{kind: boolean}
)

func truth(b bool) value {
	if b {
		return yes
	}
	return no
}

func exact(n int64) value         { return value{kind: number, exact: true, integer: n, float: float64(n)} }
func approximate(f float64) value { return value{kind: number, float: f} }

func valueOf(x any) value {
	switch v := reflect.ValueOf(x); {
	case x == nil:
		return null
	case v.Kind() == reflect.String:
		return value{kind: text, text: v.String()}
	case v.Kind() == reflect.Bool:
		return truth(v.Bool())
	case v.CanInt():
		return exact(v.Int())
	case v.CanUint() && v.Uint() <= math.MaxInt64:
		return exact(int64(v.Uint()))
	case v.CanUint():
		return approximate(float64(v.Uint()))
	case v.CanFloat():
		return approximate(v.Float())
	}
	return value{kind: opaque}
}

// converted returns the value of kind k that a string spells, and otherwise v.
func (v value) converted(k kind) value {
	const longestNumber = 64
	switch {
	case v.kind != text || len(v.text) > longestNumber:
	case k == boolean:
		return truth(strings.EqualFold(v.text, "true"))
	case k == number:
		if n, err := strconv.ParseInt(v.text, 10, 64); err == nil {
			return exact(n)
		}
		if f, err := strconv.ParseFloat(v.text, 64); err == nil {
			return approximate(f)
		}
	}
	return v
}

// parseNumber reads a literal in Java's syntax.
func parseNumber(s string) (value, error) {
	if s = strings.ToLower(s); strings.Contains(s, "x") || !strings.ContainsAny(s, ".efd") {
		n, err := strconv.ParseInt(strings.TrimSuffix(s, "l"), 0, 64)
		return exact(n), err
	}
	bits := 64
	if strings.HasSuffix(s, "f") {
		bits = 32
	}
	f, err := strconv.ParseFloat(strings.TrimRight(s, "fd"), bits)
	return approximate(f), err
}

// equal follows ActiveMQ, where it is unknown only if the left operand alone is NULL.
func equal(a, b value) value {
	if b.kind == unknown {
		return truth(a.kind == unknown)
	}
	return compare("=", a, b)
}

// compare is unknown if an operand is NULL, and false for operands of different kinds.
func compare(operator string, a, b value) value {
	switch {
	case a.kind == unknown || b.kind == unknown:
		return null
	case a.kind != b.kind || a.kind == opaque:
		return no
	case a.kind == text:
		return truth(holds(operator, a.text, b.text))
	case a.kind == boolean, a.exact && b.exact:
		return truth(holds(operator, a.integer, b.integer))
	}
	return truth(holds(operator, a.float, b.float))
}

func holds[T cmp.Ordered](operator string, a, b T) bool {
	switch operator {
	case "=":
		return a == b
	case "<":
		return a < b
	case "<=":
		return a <= b
	case ">":
		return a > b
	}
	return a >= b
}

func calculate(operator string, a, b value) value {
	switch both := a.exact && b.exact; {
	case a.kind != number || b.kind != number:
		return null
	case operator == "/":
		return approximate(a.float / b.float)
	case operator == "%" && both && b.integer != 0:
		return exact(a.integer % b.integer)
	case operator == "%":
		return approximate(math.Mod(a.float, b.float))
	case both:
		return exact(apply(operator, a.integer, b.integer))
	}
	return approximate(apply(operator, a.float, b.float))
}

// concatenate appends a value to a string.
func concatenate(s string, v value) value {
	suffix := v.text
	switch {
	case v.kind == unknown, v.kind == opaque:
		return null
	case v.kind == boolean:
		suffix = strconv.FormatBool(v == yes)
	case v.exact:
		suffix = strconv.FormatInt(v.integer, 10)
	case v.kind == number && v.float == math.Trunc(v.float):
		suffix = strconv.FormatFloat(v.float, 'f', 1, 64)
	case v.kind == number:
		suffix = strconv.FormatFloat(v.float, 'f', -1, 64)
	}
	if len(s)+len(suffix) > MaxBytes {
		return null
	}
	return value{kind: text, text: s + suffix}
}

func apply[T int64 | float64](operator string, a, b T) T {
	switch operator {
	case "+":
		return a + b
	case "-":
		return a - b
	}
	return a * b
}

// connect is AND or OR in three-valued logic.
func connect(operator string, a, b value) value {
	switch decisive := truth(operator == "OR"); {
	case a == decisive || b == decisive:
		return decisive
	case a.kind == boolean && b.kind == boolean:
		return a
	}
	return null
}

func negate(v value) value {
	if v.kind != boolean {
		return null
	}
	return truth(v == no)
}

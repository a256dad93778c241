package selector

import (
	"encoding/binary"
	"hash/maphash"
	"math"
)

var digestSeed = maphash.MakeSeed()

// Equality is a condition such as JMSCorrelationID = 'x' that every match of a selector meets.
type Equality struct {
	Identifier string
	Digest     uint32 // see DigestOf
	// Alone says that the selector has no other condition.
	Alone bool
}

// Equality returns the first comparison of an identifier with a literal string or number that the selector requires.
func (s *Selector) Equality() (Equality, bool) {
	if s == nil {
		return Equality{}, false
	}
	// term is what is known of a subexpression.
	type term struct {
		identifier string
		literal    value
		required   *Equality
	}
	var stack []term
	for code := s.code; code != ""; {
		op, operand := opcode(code[0]), ""
		code = code[1:]
		if op >= opIdentifier {
			operand, code = cutOperand(code)
		}
		base := len(stack) - op.operands()
		var t term
		switch args := stack[base:]; op {
		case opIdentifier:
			t.identifier = operand
		case opText, opInteger, opFloat:
			t.literal = literal(op, operand)
		case opEqual:
			for i, named := range args {
				if other := args[1-i].literal; named.identifier != "" && other.kind != unknown {
					t.required = &Equality{named.identifier, digest(named.identifier, other), true}
				}
			}
		case opAnd:
			for _, arg := range args {
				if t.required == nil && arg.required != nil {
					t.required = &Equality{arg.required.Identifier, arg.required.Digest, false}
				}
			}
		}
		stack = append(stack[:base], t)
	}
	if required := stack[0].required; required != nil {
		return *required, true
	}
	return Equality{}, false
}

// operands is how many values an instruction takes from the stack.
func (op opcode) operands() int {
	switch op {
	case opIdentifier, opNull, opTrue, opFalse, opText, opInteger, opFloat:
		return 0
	case opNot, opIsNull, opIsNotNull, opIn, opNotIn, opLike, opNotLike:
		return 1
	case opBetween, opNotBetween:
		return 3
	}
	return 2
}

// DigestOf returns a digest of an identifier's value. A message cannot meet an Equality that has another Digest for
// this identifier. ok is false for a Boolean, which ConvertStrings makes equal to many strings. Digests hold only
// within a process.
func DigestOf(identifier string, lookup Lookup) (_ uint32, ok bool) {
	v := valueOf(lookup(identifier))
	return digest(identifier, v), v.kind != boolean
}

// digest is the same for a number and the strings that spell it.
func digest(identifier string, v value) uint32 {
	var h maphash.Hash
	h.SetSeed(digestSeed)
	h.WriteString(identifier)
	v = v.converted(number)
	h.WriteByte(byte(v.kind))
	if v.kind == number && v.float != 0 { // 0 has two representations
		var bits [8]byte
		binary.LittleEndian.PutUint64(bits[:], math.Float64bits(v.float))
		h.Write(bits[:])
	}
	h.WriteString(v.text)
	return uint32(h.Sum64())
}

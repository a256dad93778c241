package selector

import (
	"math"
	"slices"
)

// program is a selector in postfix order. Brokers hold one for each subscription, so it is about as small as the text.
// An instruction is an opcode. From opIdentifier on, an operand follows.
type program struct{ code []byte }

type opcode byte

const (
	// These replace two values with one. They index operators.
	opOr opcode = iota
	opAnd
	opEqual
	opUnequal
	opLess
	opAtMost
	opGreater
	opAtLeast
	opAdd
	opSubtract
	opMultiply
	opDivide
	opRemainder

	opNull
	opTrue
	opFalse
	opNot
	opIsNull
	opIsNotNull
	opBetween
	opNotBetween

	opIdentifier
	opText
	opInteger // little-endian, without high zero bytes
	opFloat   // the same, for its bits
	opIn      // a sequence of operands
	opNotIn
	opLike
	opNotLike
)

var operators = [...]string{
	opOr: "OR", opAnd: "AND", opEqual: "=", opUnequal: "<>", opLess: "<", opAtMost: "<=", opGreater: ">",
	opAtLeast: ">=", opAdd: "+", opSubtract: "-", opMultiply: "*", opDivide: "/", opRemainder: "%",
}

// The wildcards in the operand of opLike. These bytes do not occur in UTF-8.
const (
	anyText      = 0xff
	anyCharacter = 0xfe
)

func (p *program) emit(op opcode) { p.code = append(p.code, byte(op)) }

func (p *program) emitOperator(operator string) { p.emit(opcode(slices.Index(operators[:], operator))) }

func (p *program) emitWith(op opcode, operand string) {
	p.emit(op)
	p.code = appendOperand(p.code, operand)
}

func (p *program) emitNumber(v value) {
	op, bits := opFloat, math.Float64bits(v.float)
	if v.exact {
		op, bits = opInteger, uint64(v.integer)
	}
	var operand []byte
	for ; bits != 0; bits >>= 8 {
		operand = append(operand, byte(bits))
	}
	p.emitWith(op, string(operand))
}

func bitsOf(operand string) (bits uint64) {
	for i := range len(operand) {
		bits |= uint64(operand[i]) << (8 * i)
	}
	return bits
}

// appendOperand appends a length of two bytes, which holds MaxBytes, and the operand.
func appendOperand(code []byte, operand string) []byte {
	return append(append(code, byte(len(operand)), byte(len(operand)>>8)), operand...)
}

func cutOperand(code string) (operand, rest string) {
	end := 2 + bitsOf(code[:2])
	return code[2:end], code[end:]
}

package avro

import (
	"encoding/base64"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// FromConnectJSON is FromPlainJSON for Kafka Connect's JsonConverter, which writes bytes and the unscaled values of
// decimals in base64.
func (s *Schema) FromConnectJSON(text []byte) ([]byte, error) {
	return s.fromMixedJSON(text, connectInput)
}

// isWrittenBytes reports whether v is printable text for bytes or a decimal. Any other string can only be in Avro's
// JSON encoding.
func isWrittenBytes(n *node, v any) bool {
	text, isString := v.(string)
	if !isString || n.kind != "bytes" && n.kind != "fixed" {
		return false
	}
	return (n.logical.name == "" || n.logical.isDecimal()) && writtenText.MatchString(text)
}

// connectBytes also reads a decimal as text, which Debezium sends with decimal.handling.mode=string. A string such as
// "1234" has both forms, and only the name of Connect's type decides between them.
func (e *encoder) connectBytes(n *node, text string, depth int) error {
	e.steps -= len(text) / 16
	b, err := base64.StdEncoding.DecodeString(text)
	isText := n.logical.isDecimal() && decimalText.MatchString(text)
	switch {
	case err != nil && isText:
		return e.logicalValue(n, text, depth)
	case err != nil:
		return fmt.Errorf("%.60q is not base64", text)
	case n.logical.name == "big-decimal":
		return fmt.Errorf("%.60q may be a decimal in base64, for which a big-decimal gives no scale", text)
	case isText && !isConnectDecimal(n):
		return format.AmbiguousDecimal(text)
	case n.kind == "bytes":
		e.integer(len(b))
	case n.logical.isDecimal() && len(b) > 0 && len(b) < n.size && n.size <= maxDigits:
		for range n.size - len(b) {
			e.out = append(e.out, byte(int8(b[0])>>7))
		}
	case len(b) != n.size:
		return mismatch{n, text}
	}
	e.out = append(e.out, b...)
	return nil
}

func isConnectDecimal(n *node) bool {
	return n.def != nil && n.def.Values["connect.name"] == typed.ConnectDecimal
}

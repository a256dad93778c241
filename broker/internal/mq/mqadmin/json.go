package mqadmin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// MaxTableBytes limits the JSON of one table.
const MaxTableBytes = 128 << 10

func invalid(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidRequest, format, args...)
}

// Decode reads JSON in UTF-8, or in UTF-16 with a byte-order mark. Errors have CodeInvalidRequest.
func Decode(text []byte, into any) error {
	text, err := textfile.Decode(text)
	if err != nil {
		return invalid("%v", err)
	}
	line := func(offset int64) int { return 1 + bytes.Count(text[:min(int(offset), len(text))], []byte("\n")) }
	err = json.Unmarshal(text, into)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return invalid("invalid JSON in line %d: %v", line(e.Offset), e)
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return invalid("line %d: %.200s cannot be a JSON %s", line(e.Offset), cmp.Or(e.Field, "the document"), e.Value)
	}
	if err != nil {
		return invalid("%v", err)
	}
	return nil
}

// Table is an mq.Table in JSON. As in RabbitMQ, integers have 64 bits, and an empty table may be written as [].
type Table mq.Table

// UnmarshalJSON implements json.Unmarshaler.
func (t *Table) UnmarshalJSON(text []byte) error {
	if len(text) > MaxTableBytes {
		return fmt.Errorf("a table has %d bytes; the limit is %d", len(text), MaxTableBytes)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return err
	}
	if list, ok := v.([]any); v == nil || ok && len(list) == 0 {
		return nil
	}
	v, err := typed(v)
	table, ok := v.(mq.Table)
	if err != nil || !ok {
		return cmp.Or(err, fmt.Errorf("%.40s must be a JSON object", text))
	}
	*t = Table(table)
	return table.Check()
}

func typed(value any) (_ any, err error) {
	switch v := value.(type) {
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			value, err = v.Float64()
		} else {
			value, err = v.Int64()
		}
		if err != nil {
			return nil, fmt.Errorf("the number %.40s is out of range", v)
		}
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = typed(v[i])
		}
	case map[string]any:
		for key := range v {
			if v[key], err = typed(v[key]); err != nil {
				return nil, err
			}
		}
		value = mq.Table(v)
	}
	return value, err
}

// MarshalJSON implements json.Marshaler.
func (t Table) MarshalJSON() ([]byte, error) { return json.Marshal(plain(mq.Table(t))) }

// String returns the JSON for people to read, or nothing for an empty table.
func (t Table) String() string {
	if len(t) == 0 {
		return ""
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(plain(mq.Table(t))) // plain values cannot fail
	return strings.TrimSpace(text.String())
}

// plain converts a value to one that JSON can hold.
func plain(value any) any {
	switch v := value.(type) {
	case mq.Table:
		out := make(map[string]any, len(v))
		for key := range v {
			out[key] = plain(v[key])
		}
		return out
	case []any:
		return Map(v, plain)
	case []byte:
		if utf8.Valid(v) {
			return string(v)
		}
	case mq.Decimal:
		return json.Number(fmt.Sprintf("%de-%d", v.Value, v.Scale))
	case float32:
		return plain(float64(v))
	case float64:
		text := strconv.FormatFloat(v, 'g', -1, 64)
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return text
		}
		if !strings.ContainsAny(text, ".e") {
			text += ".0" // or it would be read back as an integer
		}
		return json.Number(text)
	}
	return value
}

// Bool is a boolean that may be quoted, as rabbitmqadmin sends it.
type Bool bool

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bool) UnmarshalJSON(text []byte) error {
	word := strings.ToLower(strings.Trim(string(text), `"`))
	if *b = word == "true"; !*b && word != "false" && word != "null" {
		return fmt.Errorf("%.40s must be true or false", text)
	}
	return nil
}

// Int is an integer that may be quoted.
type Int int64

// UnmarshalJSON implements json.Unmarshaler.
func (n *Int) UnmarshalJSON(text []byte) error {
	v, err := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 64)
	if *n = Int(v); err != nil && string(text) != "null" {
		return fmt.Errorf("%.40s must be an integer", text)
	}
	return nil
}

// Tags is a list of words. RabbitMQ before 3.9 writes it as one string with commas.
type Tags []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *Tags) UnmarshalJSON(text []byte) error {
	var joined string
	if json.Unmarshal(text, &joined) == nil {
		*t = strings.Fields(strings.ReplaceAll(joined, ",", " "))
	} else if json.Unmarshal(text, (*[]string)(t)) != nil {
		return fmt.Errorf("the tags %.40s must be a list of strings", text)
	}
	return nil
}

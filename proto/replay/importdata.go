package replay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/record"
)

// data is a key or a value. It is a string, null, or an object or array as the HTTP API shows it with encoding=json.
type data struct {
	present bool
	bytes   []byte
}

// UnmarshalJSONFrom reads from the decoder of the whole object, so that an error names its field.
func (d *data) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	*d = data{present: true}
	kind := decoder.PeekKind()
	if kind != '{' && kind != '[' && kind != '"' {
		return jsonv2.UnmarshalDecode(decoder, new(string)) // accepts only null
	}
	raw, err := decoder.ReadValue()
	switch {
	case err != nil:
	case kind == '"':
		d.bytes, err = unescape(raw[1 : len(raw)-1])
	default:
		d.bytes = bytes.Clone(raw)
	}
	return err
}

// parse reads one value. As in decodeObject, its strings may have bytes that are not UTF-8.
func (d *data) parse(raw []byte) error {
	return d.UnmarshalJSONFrom(jsontext.NewDecoder(bytes.NewReader(raw), json.DefaultOptionsV1()))
}

// unescape decodes the inside of a JSON string. It keeps the bytes that are not UTF-8, which package json replaces.
func unescape(text []byte) ([]byte, error) {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		part := text[:max(1, validPrefix(text))]
		text = text[len(part):]
		if bytes.IndexByte(part, '\\') < 0 {
			out = append(out, part...)
			continue
		}
		var s string
		if err := json.Unmarshal(slices.Concat([]byte(`"`), part, []byte(`"`)), &s); err != nil {
			return nil, err
		}
		out = append(out, s...)
	}
	return out, nil
}

// validPrefix returns the number of bytes before the first one that is not UTF-8.
func validPrefix(text []byte) (n int) {
	for {
		r, size := utf8.DecodeRune(text[n:])
		if r == utf8.RuneError && size <= 1 {
			return n
		}
		n += size
	}
}

// oneOf returns the only form of a field that is not nil.
func oneOf(name string, forms ...[]byte) (found []byte, _ error) {
	for _, form := range forms {
		if form != nil && found != nil {
			return nil, fmt.Errorf("%s cannot be combined with %[1]sBase64 or %[1]s_base64", name)
		}
		if form != nil {
			found = form
		}
	}
	return found, nil
}

func parseHeaders(list []json.RawMessage) (headers []record.HeaderField, _ error) {
	parse, width := parseHeader, 1
	if len(list) > 0 && list[0][0] == '"' {
		parse, width = parseKcatHeader, 2
	}
	for elements := range slices.Chunk(list, width) {
		h, err := parse(elements)
		if err != nil {
			return nil, fmt.Errorf("headers[%d]: %w", width*len(headers), err)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

// parseHeader reads one object, which is a Header or has the field names of the HTTP API.
func parseHeader(elements []json.RawMessage) (record.HeaderField, error) {
	var h struct {
		Key, Name              string
		Value                  data
		KeyBase64, ValueBase64 []byte
		HTTPValue              []byte `json:"value_base64"`
	}
	if err := decodeObject(elements[0], &h); err != nil {
		return record.HeaderField{}, err
	}
	key := cmp.Or(string(h.KeyBase64), h.Key)
	if key != "" && h.Name != "" {
		return record.HeaderField{}, errors.New("key cannot be combined with name")
	}
	value, err := oneOf("value", h.Value.bytes, h.ValueBase64, h.HTTPValue)
	return record.HeaderField{Key: cmp.Or(key, h.Name), Value: value}, err
}

// parseKcatHeader reads a name and a value.
func parseKcatHeader(elements []json.RawMessage) (record.HeaderField, error) {
	if len(elements) != 2 || elements[0][0] != '"' {
		return record.HeaderField{}, errors.New("expected a name, followed by its value")
	}
	var name, value data
	err := cmp.Or(name.parse(elements[0]), value.parse(elements[1]))
	return record.HeaderField{Key: string(name.bytes), Value: value.bytes}, err
}

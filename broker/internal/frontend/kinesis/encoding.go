package kinesis

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// encoding is JSON or CBOR. Both use the json tags of structs.
type encoding struct {
	contentType string
	marshal     func(any) ([]byte, error)
	unmarshal   func([]byte, any) error
}

var (
	jsonEncoding = &encoding{"application/x-amz-json-1.1", json.Marshal, unmarshalJSON}
	cborEncoding = &encoding{"application/x-amz-cbor-1.1", cborEncoder.Marshal, cborDecoder.Unmarshal}

	// The options are constant and valid.
	cborEncoder, _ = cbor.EncOptions{}.EncMode()
	cborDecoder, _ = cbor.DecOptions{MaxArrayElements: 10_000, MaxMapPairs: 10_000}.DecMode()
)

// encodingOf defaults to CBOR, as AWS does.
func encodingOf(contentType string) *encoding {
	if strings.HasPrefix(contentType, jsonEncoding.contentType) {
		return jsonEncoding
	}
	return cborEncoding
}

// commasMax bounds the elements that a JSON request can allocate. It allows 500 keys that consist of commas.
const commasMax = 1 << 17

func unmarshalJSON(body []byte, into any) error {
	if bytes.Count(body, []byte{','}) > commasMax {
		return errors.New("it has too many elements")
	}
	if req, ok := into.(*putRecordsRequest); ok {
		if scanned, ok := scanPutRecords(body); ok {
			*req = scanned
			return nil
		}
	}
	return json.Unmarshal(body, into)
}

// validText replaces invalid UTF-8, which a CBOR decoder would refuse.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// blob is the data of a record in a request. Unlike a []byte, it accepts only canonical Base64 in JSON.
type blob []byte

var strictBase64 = base64.StdEncoding.Strict()

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *blob) UnmarshalText(text []byte) (err error) {
	*b, err = strictBase64.AppendDecode([]byte{}, text)
	return err
}

// millis is a time in Unix milliseconds. JSON has seconds with a fraction and no exponent. CBOR has milliseconds under
// tag 1, although RFC 8949 gives that tag seconds.
type millis int64

const cborTimeTag = 0xc1

// MarshalJSON implements json.Marshaler.
func (m millis) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(m)/1000, 'f', 3, 64), nil
}

// MarshalCBOR implements cbor.Marshaler.
func (m millis) MarshalCBOR() ([]byte, error) {
	number, err := cborEncoder.Marshal(int64(m))
	return append([]byte{cborTimeTag}, number...), err
}

// UnmarshalJSONFrom reads from the decoder of the whole request, so that an error names its field.
func (m *millis) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	var seconds float64
	if err := jsonv2.UnmarshalDecode(decoder, &seconds); err != nil {
		return err
	}
	return m.set(math.Round(seconds*1e6) / 1000) // truncates microseconds, without the error of the binary fraction
}

// UnmarshalCBOR implements cbor.Unmarshaler.
func (m *millis) UnmarshalCBOR(item []byte) error {
	var ms float64
	if err := cborDecoder.Unmarshal(bytes.TrimPrefix(item, []byte{cborTimeTag}), &ms); err != nil {
		return err
	}
	return m.set(ms)
}

func (m *millis) set(ms float64) error {
	if math.IsNaN(ms) || math.Abs(ms) > 1<<53 {
		return errors.New("a timestamp is out of range")
	}
	*m = millis(ms)
	return nil
}

// value returns an optional member, or its zero value.
func value[T any](p *T) (v T) {
	if p != nil {
		return *p
	}
	return v
}

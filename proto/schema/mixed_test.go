package schema

import (
	"bytes"
	"testing"
)

func TestMixedJSON(t *testing.T) {
	for _, c := range []struct{ schema, input, standard string }{
		{decimal(9, 2), `"\u0004Ò"`, `"\u0004Ò"`},
		{decimal(9, 2), `12.34`, `"\u0004Ò"`},
		{decimal(9, 2), `{"raw":"12"}`, `"12"`},
		{fixedDecimal, `"\u0000123"`, `"\u0000123"`},
		{withField(`"bytes","logicalType":"decimal"`), `{"a":"\u0001"}`, `{"a":"\u0001"}`},
		{millis, `1500`, `1500`},
		{millis, `"1970-01-01T00:00:01.5Z"`, `1500`},
		{logical("int", "time-millis"), `-1`, `-1`},
		{logical("string", "uuid"), `"x"`, `"x"`},
		{logicalFixed(16, `"uuid"`), `"0123456789JKLMNO"`, `"0123456789JKLMNO"`},
		{logicalFixed(16, `"uuid"`), `"30313233-3435-3637-3839-4A4B4C4D4E4F"`, `"0123456789JKLMNO"`},
		{`"float"`, `3.141592653589793`, `3.1415927`},
		{`["null",` + date + `]`, `"1970-01-02"`, `{"int":1}`},
		{`[` + date + `,"string"]`, `"1970-01-02"`, `{"string":"1970-01-02"}`},
		{`[` + decimal(9, 2) + `,"double"]`, `1.5`, `{"double":1.5}`},
	} {
		s := mustParse(t, Avro, c.schema)
		payload, err := s.FromMixedJSON([]byte(c.input), nil)
		if got, _ := s.ToJSON(payload, nil); err != nil || string(got) != c.standard {
			t.Errorf("%s as %s: got %s, %v", c.input, c.schema, got, err)
		}
	}
}

func TestMixedJSONRefusesTextForBytes(t *testing.T) {
	for _, text := range []string{
		decimal(18, 2), logical("bytes", "big-decimal"), `[` + decimal(18, 2) + `,"string"]`, fixedDecimal, duration,
	} {
		s := mustParse(t, Avro, text)
		for _, input := range []string{
			`"12.34"`, `"12,34"`, `"1e3"`, `"abc"`, `"12"`, `"1.23"`, `""`, `"£12"`, `"1\u00a0000"`, `"12\n"`, `"P1M2DT3.004S"`,
		} {
			_, err := s.FromMixedJSON([]byte(input), nil)
			wantError(t, err, ErrPayload, "may be text or the bytes")
		}
	}
	_, err := mustParse(t, Avro, withField(decimal(18, 2)+`,"default":"0"`)).FromMixedJSON([]byte(`{}`), nil)
	wantError(t, err, ErrPayload, "stands for bytes")
}

// wantStandardKept checks that FromMixedJSON refuses the output of ToJSON, or gives the same value.
func wantStandardKept(t *testing.T, s *Schema, payload []byte) {
	standard, err := s.ToJSON(payload, nil)
	if err != nil {
		return
	}
	again, err := s.FromMixedJSON(standard, nil)
	if text, _ := s.ToJSON(again, nil); err == nil && !bytes.Equal(text, standard) {
		t.Errorf("%s as %s is stored as %s", standard, s.Text(), text)
	}
}

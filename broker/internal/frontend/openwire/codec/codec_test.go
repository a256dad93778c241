package codec

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// FuzzDecode checks that whatever decodes can be encoded, and is stable from then on.
func FuzzDecode(f *testing.F) {
	for code := range byte(32) {
		if cmd := newCommand(code); cmd != nil {
			f.Add(Append(nil, MaxVersion, cmd)[4:])
		}
	}
	f.Add(Append(nil, MinVersion, &MessageDispatch{Message: Message{
		Kind: TextMessage, ID: MessageID{Producer: ID{ProducerID, "c", 1, 2}}, Content: []byte("a"),
		Transaction: TransactionID{Type: XATransaction}, Advisory: DestinationInfo{Remove: true},
	}})[4:])
	f.Add(AppendStream(nil, []any{map[string]any{"a": []any{1.5, "😀", jms.Char('c')}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, version := range []int32{MinVersion, MaxVersion} {
			if cmd, err := Decode(b, version); err == nil {
				frame := Append(nil, version, cmd)
				again, err := Decode(frame[4:], version)
				// Replacing invalid bytes may make an ID too long.
				if err != nil && len(frame) <= IDBytesMax ||
					err == nil && !bytes.Equal(Append(nil, version, again), frame) {
					t.Fatalf("%+v became %+v, %v", cmd, again, err)
				}
			}
		}
		if values, err := DecodeStream(b); err == nil {
			if again, err := DecodeStream(AppendStream(nil, values)); err != nil || len(again) != len(values) {
				t.Fatalf("%v became %v, %v", values, again, err)
			}
		}
		_, _ = DecodeMap(b)
		_, _ = DecodeText(b)
		if text := bytes.ToValidUTF8(b, nil); !bytes.Equal(fromJava(toJava(text)), text) {
			t.Fatalf("%q does not survive", text)
		}
	})
}

func TestJavaText(t *testing.T) {
	for text, want := range map[string]string{
		"é": "é", "\x00": "\xc0\x80", "😀": "\xed\xa0\xbd\xed\xb8\x80", "\xed\xa0\xbd": "\xed\xa0\xbd", "\xff": "\ufffd",
	} {
		if got := toJava([]byte(text)); string(got) != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
	if got := len(appendShortText(nil, strings.Repeat("é", 40_000))); got != 2+65_534 {
		t.Errorf("a long string was truncated to %d bytes", got)
	}
}

func TestValueLimits(t *testing.T) {
	for name, b := range map[string][]byte{
		"depth":  append(bytes.Repeat([]byte{listValue, 0, 0, 0, 1}, depthMax+1), nullValue),
		"values": make([]byte, valuesMax+1),
		"count":  {mapValue, 0x7f, 0xff, 0xff, 0xff},
		"length": {bytesValue, 0xff, 0xff, 0xff, 0xff},
	} {
		if _, err := DecodeStream(b); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package codec

import (
	"bytes"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// toJava converts UTF-8 to Java's modified UTF-8, in which NUL has two bytes and a character above U+FFFF is two
// surrogates. Invalid bytes become U+FFFD, because a client drops its connection on them. The result may alias text.
func toJava(text []byte) []byte {
	if utf8.Valid(text) && !slices.ContainsFunc(text, func(b byte) bool { return b == 0 || b >= 0xf0 }) {
		return text
	}
	out := make([]byte, 0, len(text)+8)
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == 0:
			out = append(out, 0xc0, 0x80)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			out = appendSurrogate(appendSurrogate(out, high), low)
		case surrogate(text) != 0:
			out, n = append(out, text[:3]...), 3
		default:
			out = utf8.AppendRune(out, r)
		}
		text = text[n:]
	}
	return out
}

// fromJava is the inverse of toJava. It leaves standard UTF-8 and unpaired surrogates as they are.
func fromJava(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		switch pair := utf16.DecodeRune(surrogate(text), surrogate(text[min(3, len(text)):])); {
		case pair != utf8.RuneError:
			out, text = utf8.AppendRune(out, pair), text[6:]
		case bytes.HasPrefix(text, []byte{0xc0, 0x80}):
			out, text = append(out, 0), text[2:]
		default:
			out, text = append(out, text[0]), text[1:]
		}
	}
	return out
}

// surrogate returns the surrogate with which b begins, or 0.
func surrogate(b []byte) rune {
	if len(b) < 3 || b[0] != 0xed || b[1]&0xe0 != 0xa0 || b[2]&0xc0 != 0x80 {
		return 0
	}
	return 0xd000 | rune(b[1]&0x3f)<<6 | rune(b[2]&0x3f)
}

func appendSurrogate(b []byte, r rune) []byte {
	return append(b, 0xed, 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
}

// EncodeText returns the content of a text message. Nil is the null text.
func EncodeText(text []byte) []byte {
	if text == nil {
		return nil
	}
	return appendSized(nil, toJava(text), 4)
}

// DecodeText is the inverse of EncodeText.
func DecodeText(content []byte) ([]byte, error) {
	c := coder{b: content, reading: true}
	n := read[int32](&c, 4)
	if len(content) == 0 || n < 0 {
		return nil, nil
	}
	text := fromJava(c.take(int(n)))
	return text, c.finish()
}

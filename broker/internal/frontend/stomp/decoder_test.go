package stomp

import (
	"bufio"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func decode(v version, input string) (*frame, error) {
	d := decoder{in: bufio.NewReaderSize(strings.NewReader(input), 16), version: v, maxBody: 100,
		hold: func(int) error { return nil }}
	return d.next()
}

var samples = []struct {
	version     version
	input, want string // want is a part of the printed frame, or of the error
}{
	{v12, "\n\r\nSEND\r\na\\c:\\r\\n\\\\ \r\na\\c:2\r\n\r\nbody\x00", `SEND map["a:":"\r\n\\ "] "body"`},
	{v11, "SEND\na:b\r\n\n\x00", `map["a":"b\r"]`},
	{v10, "SEND\na: c:\\t\n\n\x00", `map["a":"c:\\t"]`},
	{v12, "SEND\ncontent-length:3\n\na\x00b\x00", `"a\x00b"`},
	{v12, "SEND\ncontent-length:1\n\nab\x00", "longer than its content-length"},
	{v12, "SEND\ncontent-length:101\n\n", "from 0 to 100"},
	{v12, "SEND\ncontent-length:-1\n\n", "from 0 to 100"},
	{v12, "SEND\n\n" + strings.Repeat("x", 101), "exceeds 100 bytes"},
	{v12, "SEND\na:\\t\n\n\x00", "invalid escape"},
	{v12, "SEND\na:\\\n\n\x00", "invalid escape"},
	{v12, "SEND\na\n\n\x00", "not a header"},
	{v12, "SEND\na:\xff\n\n\x00", "UTF-8"},
	{v12, "SEND\n" + strings.Repeat("a:\n", headersMax+1), "1000 headers"},
	{v12, strings.Repeat("S", headBytesMax+1), "exceed 65536 bytes"},
}

func TestDecode(t *testing.T) {
	for _, s := range samples {
		f, err := decode(s.version, s.input)
		got := fmt.Sprintf("%s %q %q", f.command, f.headers, f.body)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, s.want) {
			t.Errorf("%.50q: got %s, want %s", s.input, got, s.want)
		}
	}
}

// FuzzFrames checks that a decoded frame survives encoding, and that no header value can break out of its line.
func FuzzFrames(f *testing.F) {
	for _, s := range samples {
		f.Add(s.input[:min(len(s.input), 200)])
	}
	f.Fuzz(func(t *testing.T, input string) {
		input = input[:min(len(input), headBytesMax/8)]
		for _, v := range []version{v10, v11, v12} {
			got, err := decode(v, string(v.begin(nil, "MESSAGE").header("x"+input, input).end("body")))
			if err != nil || len(got.headers) != 1 || string(got.body) != "body" {
				t.Fatalf("version %s: %q, %v", v, got, err)
			}
			if got, err = decode(v, input); err != nil {
				continue
			}
			_, _ = toMessage(got, 0)
			_, _ = toSubscription(got)
			e := v12.begin(nil, got.command)
			for name, value := range got.headers {
				e.header(name, value)
			}
			if again, err := decode(v12, string(e.end(string(got.body)))); err != nil || !reflect.DeepEqual(again, got) {
				t.Fatalf("version %s: %q became %q, %v", v, got, again, err)
			}
		}
	})
}

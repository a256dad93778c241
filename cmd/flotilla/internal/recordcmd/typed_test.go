package recordcmd

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// FuzzLineLimit compares the line reader with splitting the whole input at once.
func FuzzLineLimit(f *testing.F) {
	f.Add("123\r\n1234\r\n\n12345678901\nb", uint8(2))
	f.Fuzz(func(t *testing.T, input string, n uint8) {
		input, limit := "a\n"+input, int(n)+1 // the first line has checks of its own
		var want []string
		for line := range strings.Lines(input) {
			if text, ended := strings.CutSuffix(line, "\n"); ended {
				line = strings.TrimSuffix(text, "\r")
			}
			if len(line) <= limit {
				want = append(want, line)
			}
		}
		for _, r := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
			if got, _ := readLines(t, r, limit); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

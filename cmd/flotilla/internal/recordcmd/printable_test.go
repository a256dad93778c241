package recordcmd

import (
	"testing"
)

// Only a terminal gets escaped records. Lengths, and escapes that the user wrote into the format, stay as they are.
func TestRecordsOnATerminal(t *testing.T) {
	r := &Consumed{Key: []byte("\r"), Value: []byte("\x1b\n"), Headers: []Header{{Key: "\a", Value: []byte("\b")}}}
	for terminal, want := range map[bool]string{false: "\x1b\r \a=\b 2 \x1b\n", true: "\x1b" + `\r \a=\b 2 \x1b` + "\n"} {
		f, err := compileFormatFor(`\x1b%k %h %S %s`, terminal)
		if got := string(f.append(nil, r)); err != nil || got != want {
			t.Errorf("terminal: %t: got %q, %v; want %q", terminal, got, err, want)
		}
	}
}

package textfile

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

func withMarks(text string) []string {
	var little, big []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
	}
	return []string{"\ufeff" + text, string(little), string(big)}
}

func FuzzEncodingsGiveTheSameText(f *testing.F) {
	for _, seed := range []string{"", "Müller\r\n\U0001f600\ufffd", strings.Repeat("温\U0001f600", 3000), "\xff\xfea"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, _ := Decode([]byte(text)); !utf8.Valid(got) {
			t.Fatalf("accepted %q", got)
		}
		if CheckLine([]byte(text)) != nil {
			return
		}
		for _, saved := range withMarks(text) {
			for _, r := range []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))} {
				if got, err := Read(r, len(text)); err != nil || string(got) != text {
					t.Errorf("%q: %q, %v", saved, got, err)
				}
			}
		}
	})
}

func TestRefusalsNameTheLineAndTheCause(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for saved, want := range map[string]string{
		"a\r\n\nb\r\xfc":                   "line 4 is not UTF-8 text (it may be Windows-1252",
		"a\x00b\x00":                       "UTF-16 without a byte-order mark",
		"\xff\xfe\n\x00\x00\xd8a\x00":      "line 2 is not valid UTF-16",
		"\xfe\xff\x00":                     "line 1 is not valid UTF-16",
		"\xff\xfe\x00\x00":                 "UTF-32",
		"PK\x03\x04":                       "workbook",
		"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1": "workbook",
		"12345678901":                      "limit of 10 bytes",
	} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadFile(path, 10)
		cause := errors.Unwrap(err)
		if cause == nil || !strings.Contains(cause.Error(), want) || strings.Contains(cause.Error(), path) {
			t.Errorf("%q: %v, want %q", saved, err, want)
		}
	}
}

type forbiddenReader struct{ t *testing.T }

func (r forbiddenReader) Read([]byte) (int, error) {
	r.t.Error("the reader waits for input beyond the line")
	return 0, io.EOF
}

func TestFirstLineDoesNotWait(t *testing.T) {
	for _, saved := range append(withMarks("P\r\n"), "P\n") {
		got, err := FirstLine(io.MultiReader(strings.NewReader(saved), forbiddenReader{t}), 1)
		if got != "P" || err != nil {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
}

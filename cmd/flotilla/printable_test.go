package main

import (
	"io"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

const hostile, hostileEscaped = "a\x1b[2J\nforged\trow", `a\x1b[2J\nforged\trow`

func TestPrintable(t *testing.T) {
	for in, want := range map[string]string{
		hostile: hostileEscaped, "\r\x00\x7f": `\r\x00\x7f`, "\u009b\u202e\u2028": `\u009b\u202e\u2028`, "a\xff": `a\xff`,
		`CN=a\,b "Zürich" 東京`: `CN=a\,b "Zürich" 東京`,
	} {
		if got := printable(in); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}

func FuzzTableCell(f *testing.F) {
	f.Add(hostile)
	f.Add("\xff\v\f\u0085")
	f.Fuzz(func(t *testing.T, cell string) {
		var out strings.Builder
		tab := newTable("A", "B")
		tab.row(cell, "end")
		tab.write(&out)
		rest := strings.Replace(out.String(), "\n", "", 2)
		if strings.ContainsFunc(rest, unicode.IsControl) || !utf8.ValidString(rest) || !strings.HasSuffix(rest, " end") {
			t.Errorf("%q", out.String())
		}
	})
}

func TestViewsEscapeNames(t *testing.T) {
	cluster := &clusterJSON{Problems: []partitionIssue{{Problem: hostile}}}
	for name, view := range map[string]func(io.Writer){
		"top":            (&topJSON{Cluster: cluster, Groups: []topGroup{{Group: hostile}}}).write,
		"cluster status": func(w io.Writer) { writeCluster(w, cluster) },
		"group describe": func(w io.Writer) { writeGroup(w, &groupJSON{Group: hostile}) },
	} {
		var out strings.Builder
		view(&out)
		if got := out.String(); !strings.Contains(got, hostileEscaped) || strings.Contains(got, "\nforged") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// Only a terminal gets escaped records. Lengths, and escapes that the user wrote into the format, stay as they are.
func TestRecordsOnATerminal(t *testing.T) {
	r := &consumed{key: []byte("\r"), value: []byte("\x1b\n"), headers: []header{{"\a", []byte("\b")}}}
	for terminal, want := range map[bool]string{false: "\x1b\r \a=\b 2 \x1b\n", true: "\x1b" + `\r \a=\b 2 \x1b` + "\n"} {
		f, err := compileFormatFor(`\x1b%k %h %S %s`, terminal)
		if got := string(f.append(nil, r)); err != nil || got != want {
			t.Errorf("terminal: %t: got %q, %v; want %q", terminal, got, err, want)
		}
	}
}

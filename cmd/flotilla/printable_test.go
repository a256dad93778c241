package main

import (
	"io"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/clustercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/groupcmd"
)

const hostile, hostileEscaped = "a\x1b[2J\nforged\trow", `a\x1b[2J\nforged\trow`

func TestPrintable(t *testing.T) {
	for in, want := range map[string]string{
		hostile: hostileEscaped, "\r\x00\x7f": `\r\x00\x7f`, "\u009b\u202e\u2028": `\u009b\u202e\u2028`, "a\xff": `a\xff`,
		`CN=a\,b "Zürich" 東京`: `CN=a\,b "Zürich" 東京`,
	} {
		if got := cli.Printable(in); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}

func FuzzTableCell(f *testing.F) {
	f.Add(hostile)
	f.Add("\xff\v\f\u0085")
	f.Fuzz(func(t *testing.T, cell string) {
		var out strings.Builder
		tab := cli.NewTable("A", "B")
		tab.Row(cell, "end")
		tab.Write(&out)
		rest := strings.Replace(out.String(), "\n", "", 2)
		if strings.ContainsFunc(rest, unicode.IsControl) || !utf8.ValidString(rest) || !strings.HasSuffix(rest, " end") {
			t.Errorf("%q", out.String())
		}
	})
}

func TestViewsEscapeNames(t *testing.T) {
	cluster := &clustercmd.ClusterJSON{Problems: []clustercmd.PartitionIssue{{Problem: hostile}}}
	for name, view := range map[string]func(io.Writer){
		"top":            (&clustercmd.TopJSON{Cluster: cluster, Groups: []clustercmd.TopGroup{{Group: hostile}}}).Write,
		"cluster status": func(w io.Writer) { clustercmd.WriteCluster(w, cluster) },
		"group describe": func(w io.Writer) { groupcmd.WriteGroup(w, &groupcmd.GroupJSON{Group: hostile}) },
	} {
		var out strings.Builder
		view(&out)
		if got := out.String(); !strings.Contains(got, hostileEscaped) || strings.Contains(got, "\nforged") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

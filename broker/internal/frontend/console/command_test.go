package console

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
)

func TestCommandSurvivesAShell(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	for _, name := range []string{"", "zürich", "it's $(echo x)", "a\nb", "\x1b[201~\r'\\7", "a\u202eb\u009b", "\xff1"} {
		line := command("group", "delete", name)
		if strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%q is not printable", line)
		}
		got, err := exec.Command(bash, "-c", `flotilla() { printf '%s|' "$@"; }; `+line).Output()
		if want := "group|delete|" + name + "|"; err != nil || string(got) != want {
			t.Errorf("%s passes %q, %v; want %q", line, got, err, want)
		}
	}
}

func TestCommandNamesNoOtherResource(t *testing.T) {
	got := command("group", "reset-offsets", "--execute", "--to", "earliest")
	if want := "flotilla group reset-offsets --to earliest -- --execute"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := command("group", "delete", "billing\x00x"); strings.Contains(got, "billing") {
		t.Errorf("got %s", got)
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// TestManPages checks that each command has a page, and that Markdown has swallowed no word of its help.
func TestManPages(t *testing.T) {
	t.Setenv("FLOTILLA_OF_THE_BUILDER", "1")
	dir := filepath.Join(t.TempDir(), "man1")
	if got := runCLI(t, "", "man-pages", dir); got != (result{}) {
		t.Fatalf("%+v", got)
	}
	unescape := strings.NewReplacer(`\\`, `\`, `\&`, "").Replace
	walkCommands(rootCommand(new(cli.App)), func(cmd *cobra.Command) {
		if cmd.Hidden || cli.IsCompletion(cmd) {
			return
		}
		roff, err := os.ReadFile(filepath.Join(dir, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"))
		if err != nil {
			t.Fatal(err)
		}
		page := unescape(string(roff))
		texts := []string{cmd.Use, cmd.Short, cmd.Long, cmd.Example}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				texts = append(texts, "--"+f.Name, f.Usage)
			}
		})
		for word := range strings.FieldsSeq(strings.Join(texts, " ")) {
			if !strings.Contains(page, word) {
				t.Errorf("the page of %s lacks %q", cmd.CommandPath(), word)
			}
		}
	})
}

package main

import (
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// manPagesCommand is hidden, because it is for those who build packages.
func manPagesCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "man-pages DIR",
		Short:   "Write a man page for each command into a directory",
		Example: "  flotilla man-pages ~/.local/share/man/man1",
		Hidden:  true,
		Args:    cli.ExactArgs("DIR"),
		// The builder's variables and configuration file have no say in the pages.
		PersistentPreRun: func(*cobra.Command, []string) {},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			root := cmd.Root()
			root.DisableAutoGenTag = true
			convertHelp(root)
			return doc.GenManTree(root, &doc.GenManHeader{Source: "Flotilla " + a.Version, Manual: "Flotilla"}, args[0])
		},
	}
}

// convertHelp rewrites the help of all commands as Markdown, which is how the generator of man pages reads it.
func convertHelp(root *cobra.Command) {
	flags := map[*pflag.Flag]bool{} // commands share flags
	walkCommands(root, func(cmd *cobra.Command) {
		cmd.Long = helpMarkdown(cmd.Long)
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { flags[f] = true })
	})
	for f := range flags {
		f.Usage = escapeMarkdown(f.Usage)
	}
}

// helpMarkdown converts a help text. A paragraph with indented lines keeps its layout.
func helpMarkdown(help string) string {
	var blocks []string
	for paragraph := range strings.SplitSeq(help, "\n\n") {
		if strings.Contains("\n"+paragraph, "\n  ") {
			blocks = append(blocks, "```text\n"+paragraph+"\n```")
		} else {
			blocks = append(blocks, escapeMarkdown(paragraph))
		}
	}
	return strings.Join(blocks, "\n\n")
}

var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "_*", `\_\*`, "*", `\*`, "|", `\|`, "<", `\<`, "`", "\\`").Replace

package messagingcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// definitionsMax is the brokers' limit on a definitions file.
const definitionsMax = 16 << 20

func DefinitionsCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "definitions",
		Short:   "Import and export RabbitMQ definitions",
		Long:    "Import and export virtual hosts, exchanges, queues, bindings and policies in RabbitMQ's JSON format.",
		Example: "  flotilla definitions import rabbit.json --dry-run",
	}, definitionsImportCommand(a), definitionsExportCommand(a))
}

func definitionsExportCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export",
		Short:   "Write definitions to standard output",
		Long:    "Write the definitions that you may describe. Passwords, ACLs and exclusive queues are left out.",
		Example: "  flotilla definitions export > definitions.json",
		Args:    cli.NoArgs,
	}
	vhost := cmd.Flags().String("vhost", "", "only this virtual host")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.WithAdmin(func(admin *client.Admin) error {
			file, err := admin.ExportDefinitions(cmd.Context(), *vhost)
			if err != nil {
				return err
			}
			var indented bytes.Buffer
			if err := json.Indent(&indented, file, "", "  "); err != nil {
				return err
			}
			text := indented.String()
			if cli.IsTerminal(a.Stdout) {
				text = cli.PrintableLines(text)
			}
			_, err = fmt.Fprintln(a.Stdout, text)
			return err
		})
	}
	return cmd
}

func definitionsImportCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Import a definitions file",
		Long: `Import a file from 'rabbitmqctl export_definitions', or standard input with -, and list what could
not be carried over. An import deletes nothing and can be repeated. A malformed file changes nothing.`,
		Example: "  flotilla definitions import rabbit.json --dry-run\n" +
			"  flotilla definitions import rabbit.json --timeout 5m",
		Args: cli.ExactArgs("FILE"),
	}
	var o client.ImportOptions
	cmd.Flags().StringVar(&o.VHost, "vhost", "", "import all objects into this existing virtual host")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the file and change nothing")
	check := cmd.Flags().Bool("check", false, "exit with code 6 if anything is left out")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		file, err := readDefinitions(a, args[0])
		if err != nil {
			return cli.WithCode(cli.ExitUsage, err)
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			// The import is one request, so only its elapsed time is known.
			stop := a.Watch(cmd.Context(), cli.Step{Label: "importing definitions"},
				func(context.Context) (cli.Step, bool) { return cli.Step{}, false })
			report, err := admin.ImportDefinitions(cmd.Context(), file, o)
			stop()
			if err == nil {
				err = a.Emit(report, func(w io.Writer) { writeImport(w, report, o.DryRun) })
			}
			if err == nil && *check && len(report.Omitted) > 0 {
				err = cli.WithCode(cli.ExitBadData, errors.New("some definitions were left out"))
			}
			return err
		})
	}
	return cmd
}

func readDefinitions(a *cli.App, path string) ([]byte, error) {
	in := a.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	file, err := textfile.Read(in, definitionsMax)
	if errors.Is(err, textfile.ErrTooLarge) {
		err = errors.New("the file exceeds 16 MiB: export and import one virtual host at a time")
	}
	return file, err
}

func writeImport(w io.Writer, r client.ImportReport, dryRun bool) {
	if dryRun {
		fmt.Fprintln(w, "dry run: nothing was changed")
	}
	t := cli.NewTable("KIND", "IMPORTED")
	for _, kind := range slices.Sorted(maps.Keys(r.Imported)) {
		t.Row(kind, r.Imported[kind])
	}
	t.Write(w)
	if len(r.Omitted) == 0 {
		return
	}
	fmt.Fprintln(w, "\nNot imported, or only in part:")
	t = cli.NewTable("KIND", "VHOST", "NAME", "REASON")
	for _, o := range r.Omitted {
		t.Row(o.Kind, cli.Dash(o.VHost), o.Name, o.Reason)
	}
	t.Write(w)
}

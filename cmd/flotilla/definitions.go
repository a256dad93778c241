package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
)

// definitionsMax is the brokers' limit on a definitions file.
const definitionsMax = 16 << 20

func (a *app) definitionsCommand() *cobra.Command {
	return groupOf(&cobra.Command{
		Use:     "definitions",
		Short:   "Import and export RabbitMQ definitions",
		Long:    "Import and export virtual hosts, exchanges, queues, bindings and policies in RabbitMQ's JSON format.",
		Example: "  flotilla definitions import rabbit.json --dry-run",
	}, a.definitionsImportCommand(), a.definitionsExportCommand())
}

func (a *app) definitionsExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export",
		Short:   "Write definitions to standard output",
		Long:    "Write the definitions that you may describe. Users, ACLs and exclusive queues are left out.",
		Example: "  flotilla definitions export > definitions.json",
		Args:    noArgs,
	}
	vhost := cmd.Flags().String("vhost", "", "only this virtual host")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.withAdmin(func(admin *client.Admin) error {
			file, err := admin.ExportDefinitions(cmd.Context(), *vhost)
			if err != nil {
				return err
			}
			var indented bytes.Buffer
			if err := json.Indent(&indented, file, "", "  "); err != nil {
				return err
			}
			text := indented.String()
			if isTerminal(a.stdout) {
				text = printableLines(text)
			}
			_, err = fmt.Fprintln(a.stdout, text)
			return err
		})
	}
	return cmd
}

func (a *app) definitionsImportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Import a definitions file",
		Long: `Import a file from 'rabbitmqctl export_definitions', or standard input with -, and list what could
not be carried over. An import deletes nothing and can be repeated. A malformed file changes nothing.`,
		Example: "  flotilla definitions import rabbit.json --dry-run\n" +
			"  flotilla definitions import rabbit.json --timeout 5m",
		Args: exactArgs("FILE"),
	}
	var o client.ImportOptions
	cmd.Flags().StringVar(&o.VHost, "vhost", "", "import all objects into this existing virtual host")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the file and change nothing")
	check := cmd.Flags().Bool("check", false, "exit with code 6 if anything is left out")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		file, err := a.readDefinitions(args[0])
		if err != nil {
			return withCode(exitUsage, err)
		}
		return a.withAdmin(func(admin *client.Admin) error {
			report, err := admin.ImportDefinitions(cmd.Context(), file, o)
			if err == nil {
				err = a.emit(report, func(w io.Writer) { writeImport(w, report, o.DryRun) })
			}
			if err == nil && *check && len(report.Omitted) > 0 {
				err = withCode(exitBadData, errors.New("some definitions were left out"))
			}
			return err
		})
	}
	return cmd
}

func (a *app) readDefinitions(path string) ([]byte, error) {
	in := a.stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	file, err := io.ReadAll(io.LimitReader(in, definitionsMax+1))
	if len(file) > definitionsMax {
		err = errors.New("the file exceeds 16 MiB: export and import one virtual host at a time")
	}
	return file, err
}

func writeImport(w io.Writer, r client.ImportReport, dryRun bool) {
	if dryRun {
		fmt.Fprintln(w, "dry run: nothing was changed")
	}
	t := newTable("KIND", "IMPORTED")
	for _, kind := range slices.Sorted(maps.Keys(r.Imported)) {
		t.row(kind, r.Imported[kind])
	}
	t.write(w)
	if len(r.Omitted) == 0 {
		return
	}
	fmt.Fprintln(w, "\nNot imported, or only in part:")
	t = newTable("KIND", "VHOST", "NAME", "REASON")
	for _, o := range r.Omitted {
		t.row(o.Kind, dash(o.VHost), o.Name, o.Reason)
	}
	t.write(w)
}

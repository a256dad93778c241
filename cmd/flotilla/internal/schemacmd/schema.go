package schemacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func SchemaCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:     "schema",
		Short:   "Manage Avro, Protobuf and JSON schemas",
		Example: "  flotilla schema register orders-value order.avsc\n  flotilla schema list",
	}, schemaRegisterCommand(a), schemaListCommand(a), schemaGetCommand(a), schemaCheckCommand(a),
		schemaDiffCommand(a), schemaDeleteCommand(a), schemaConfigCommand(a), schemaImportCommand(a))
}

// schemaView is a version in JSON output.
type schemaView struct {
	Subject    string                   `json:"subject,omitempty"`
	Version    int32                    `json:"version,omitempty"`
	ID         int32                    `json:"id"`
	Type       string                   `json:"schemaType"`
	Schema     string                   `json:"schema,omitempty"`
	References []client.SchemaReference `json:"references,omitempty"`
	Deleted    bool                     `json:"deleted,omitempty"`
}

func viewSchema(v client.SchemaVersion) schemaView {
	return schemaView{v.Subject, v.Version, v.ID, v.Type, v.Text, v.References, v.Deleted}
}

// optionalSubject refuses an empty argument, which would stand for the whole registry.
func optionalSubject(cmd *cobra.Command, args []string) error {
	if len(args) > 1 || len(args) == 1 && args[0] == "" {
		return cli.UsageErrorf("%s takes at most one SUBJECT, which must not be empty", cmd.CommandPath())
	}
	return nil
}

func schemaRegisterCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a version to a subject, unless it has the schema already",
		Example: "  flotilla schema register orders-value order.avsc\n" +
			"  flotilla schema register orders-value order.proto --reference money.proto=money:1",
		Args: cli.ExactArgs("SUBJECT", "FILE"),
	}
	file := newSchemaFile(cmd)
	normalize := cmd.Flags().Bool("normalize", false, "normalize the schema first")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := file.read(a, args[1])
		if err != nil {
			return err
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			latest, known := cli.Before(cmd.Context(), a, func(ctx context.Context) (client.SchemaVersion, error) {
				return admin.SchemaVersion(ctx, args[0], client.LatestSchema, false)
			})
			v, err := admin.RegisterSchema(cmd.Context(), client.SchemaSpec{Subject: args[0], Schema: s, Normalize: *normalize})
			if err != nil {
				return err
			}
			return a.Emit(viewSchema(v), func(w io.Writer) {
				did := "registered"
				if known && v.Version <= latest.Version {
					did = "nothing changed"
				}
				fmt.Fprintf(w, "%s: %s version %d has ID %d\n", did, v.Subject, v.Version, v.ID)
			})
		})
	}
	return cmd
}

func schemaListCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [SUBJECT]",
		Short:   "List the latest version of each subject, or all versions of one",
		Example: "  flotilla schema list\n  flotilla schema list orders-value --deleted",
		Args:    optionalSubject,
	}
	deleted := cmd.Flags().Bool("deleted", false, "include soft-deleted versions")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.WithAdmin(func(admin *client.Admin) error {
			list, err := admin.ListSchemas(cmd.Context(),
				client.SchemaFilter{Subject: cmp.Or(args...), Deleted: *deleted, LatestOnly: len(args) == 0})
			if err != nil {
				return err
			}
			views, t := []schemaView{}, cli.NewTable("SUBJECT", "VERSION", "ID", "TYPE", "DELETED")
			for _, v := range list {
				views = append(views, viewSchema(v))
				t.Row(v.Subject, v.Version, v.ID, v.Type, v.Deleted)
			}
			return a.Emit(map[string]any{"schemas": views}, t.Write)
		})
	}
	return cmd
}

func schemaGetCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "get [SUBJECT]",
		Short:   "Print a schema",
		Example: "  flotilla schema get orders-value --version 2\n  flotilla schema get --id 7 -o json",
		Args:    optionalSubject,
	}
	version := client.LatestSchema
	cmd.Flags().Var((*SchemaVersion)(&version), "version", "version number, or latest")
	id := cmd.Flags().Int32("id", 0, "schema ID, instead of a subject")
	scope := cmd.Flags().String("scope", "", "context of --id, such as :.eu:, or a subject that has the ID")
	deleted := cmd.Flags().Bool("deleted", false, "also find a soft-deleted version")
	cli.CLIOnly(cmd, "version", "id", "scope")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if (*id != 0) == (len(args) == 1) || *id != 0 && cmd.Flags().Changed("version") {
			return cli.UsageErrorf("give either SUBJECT with an optional --version, or --id")
		}
		if *id == 0 && *scope != "" {
			return cli.UsageErrorf("--scope needs --id")
		}
		return a.WithAdmin(func(admin *client.Admin) (err error) {
			v := client.SchemaVersion{ID: *id}
			if *id == 0 {
				v, err = admin.SchemaVersion(cmd.Context(), args[0], version, *deleted)
			} else {
				var found client.ResolvedSchema
				found, err = admin.SchemaInScope(cmd.Context(), *scope, *id)
				v.Schema = found.Schema
			}
			if err != nil {
				return err
			}
			text := strings.TrimSuffix(v.Text, "\n")
			if a.Output == cli.OutputText && !cli.IsTerminal(a.Stdout) { // escapes would change the schema
				_, err = fmt.Fprintln(a.Stdout, text)
				return err
			}
			return a.Emit(viewSchema(v), func(w io.Writer) { fmt.Fprintln(w, text) })
		})
	}
	return cmd
}

func schemaCheckCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "check SUBJECT FILE",
		Short:   "Test a schema's compatibility; exit with code 5 if it is incompatible",
		Example: "  flotilla schema check orders-value order.avsc",
		Args:    cli.ExactArgs("SUBJECT", "FILE"),
	}
	file := newSchemaFile(cmd)
	var version int32
	cmd.Flags().Var((*SchemaVersion)(&version), "version", "compare only with this version: a number, or latest")
	cli.CLIOnly(cmd, "version")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := file.read(a, args[1])
		if err != nil {
			return err
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			reasons, err := admin.CheckSchema(cmd.Context(), args[0], version, s)
			if err != nil {
				return err
			}
			err = a.Emit(map[string]any{"compatible": len(reasons) == 0, "reasons": cli.OrEmpty(reasons)},
				func(w io.Writer) { fmt.Fprintln(w, cmp.Or(strings.Join(reasons, "\n"), "compatible")) })
			if err == nil && len(reasons) > 0 {
				err = cli.WithCode(cli.ExitRefused, fmt.Errorf("the schema is incompatible with subject %s", args[0]))
			}
			return err
		})
	}
	return cmd
}

func schemaDeleteCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete SUBJECT",
		Short: "Delete a subject or one of its versions",
		Long: `Soft-delete a subject or one of its versions. Consumers can still look up the schemas by ID.
Repeat the command with --permanent to remove them. An ID is never reused.`,
		Example: "  flotilla schema delete orders-value --version 1",
		Args:    cli.ExactArgs("SUBJECT"),
	}
	var version SchemaVersion
	cmd.Flags().Var(&version, "version", "delete only this version: a number, or latest")
	permanent := cmd.Flags().Bool("permanent", false, "remove what is already soft-deleted")
	cli.CLIOnly(cmd, "version", "permanent")
	action := func(args []string) string {
		if version != 0 {
			return fmt.Sprintf("delete version %s of subject %s", &version, args[0])
		}
		return "delete subject " + args[0]
	}
	return a.Confirming(cmd, action, func(ctx context.Context, admin *client.Admin, args []string) error {
		versions, err := admin.DeleteSchemas(ctx, args[0], int32(version), *permanent)
		if err != nil {
			return err
		}
		return a.Emit(map[string]any{"subject": args[0], "versions": versions}, func(w io.Writer) {
			fmt.Fprintf(w, "deleted %s of %s: %s\n", cli.Count(len(versions), "version"), args[0], cli.JoinInts(versions))
		})
	})
}

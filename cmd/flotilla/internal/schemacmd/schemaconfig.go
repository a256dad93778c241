package schemacmd

import (
	"cmp"
	"context"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func schemaConfigCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config [SUBJECT]",
		Short: "Show or change the settings of a subject or of a context",
		Example: "  flotilla schema config orders-value --compatibility full_transitive\n" +
			"  flotilla schema config :.eu: --mode readonly\n" +
			"  flotilla schema config orders-value --alias :.eu:orders-value",
		Args: optionalSubject,
	}
	fs := cmd.Flags()
	level := fs.String("compatibility", "", "none; or backward, forward or full, optionally with _transitive")
	mode := fs.String("mode", "", "readwrite, readonly, readonly_override or import")
	policy := fs.String("compatibility-policy", "", "strict or lenient, for JSON schemas")
	alias := fs.String("alias", "", "subject that requests for this one lead to")
	validate := fs.Bool("validate-fields", false, "enforce the field names that a schema's metadata reserves")
	reset := fs.Bool("reset", false, "first remove all settings but the mode")
	cli.CLIOnly(cmd, "compatibility", "mode", "compatibility-policy", "alias", "validate-fields", "reset")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cli.RefuseEmpty(cmd, "compatibility", "mode", "compatibility-policy", "alias"); err != nil {
			return err
		}
		ctx, subject := cmd.Context(), cmp.Or(args...)
		change := client.SchemaConfigChange{UnsetConfig: *reset, Set: client.SchemaConfig{Alias: *alias,
			Compatibility: strings.ToUpper(*level), Mode: strings.ToUpper(*mode),
			CompatibilityPolicy: strings.ToUpper(*policy)}}
		if fs.Changed("validate-fields") {
			change.Set.ValidateFields = validate
		}
		return a.WithAdmin(func(admin *client.Admin) error {
			if change == (client.SchemaConfigChange{}) {
				return showSchemaConfig(ctx, a, admin, subject)
			}
			return alterSchemaConfig(ctx, a, admin, subject, change)
		})
	}
	return cmd
}

// alterSchemaConfig prints the subject's own settings that changed, and as JSON all of its effective settings.
func alterSchemaConfig(
	ctx context.Context, a *cli.App, admin *client.Admin, subject string, change client.SchemaConfigChange,
) error {
	own := func(ctx context.Context) (map[string]string, error) {
		c, _, err := admin.SchemaConfig(ctx, subject)
		if err != nil {
			return nil, err
		}
		values := map[string]string{"compatibility": c.Compatibility, "mode": c.Mode, "alias": c.Alias,
			"compatibility-policy": c.CompatibilityPolicy}
		if c.ValidateFields != nil {
			values["validate-fields"] = strconv.FormatBool(*c.ValidateFields)
		}
		return values, nil
	}
	before, _ := cli.Before(ctx, a, own)
	if err := admin.AlterSchemaConfig(ctx, subject, change); err != nil {
		return err
	}
	if a.Output == cli.OutputJSON {
		return showSchemaConfig(ctx, a, admin, subject)
	}
	after, err := own(ctx)
	if err != nil {
		return err
	}
	return a.Say(func(w io.Writer) {
		cli.WriteChanges(w, "the settings of "+cmp.Or(subject, "the schema registry"), before, after)
	})
}

func showSchemaConfig(ctx context.Context, a *cli.App, admin *client.Admin, subject string) error {
	_, c, err := admin.SchemaConfig(ctx, subject)
	if err != nil {
		return err
	}
	policy, validates := cmp.Or(c.CompatibilityPolicy, "STRICT"), c.ValidateFields != nil && *c.ValidateFields
	t := cli.NewTable("COMPATIBILITY", "MODE", "POLICY", "VALIDATE FIELDS", "ALIAS")
	t.Row(c.Compatibility, c.Mode, policy, validates, cmp.Or(c.Alias, "-"))
	return a.Emit(map[string]any{"compatibility": c.Compatibility, "mode": c.Mode, "compatibilityPolicy": policy,
		"validateFields": validates, "alias": c.Alias}, t.Write)
}

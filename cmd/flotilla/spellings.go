package main

import (
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// aliases are the names that users of rpk and rabbitmqadmin try first. See also cli.CommandHints.
var aliases = map[string][]string{
	"topic": {"topics"}, "queue": {"queues"}, "group": {"groups"}, "user": {"users"}, "acl": {"acls"},
	"connection": {"connections"},

	"topic alter":    {"alter-config"},
	"cluster status": {"info", "health"},
	"queue create":   {"declare"},
	"queue send":     {"publish"},
	"acl add":        {"create"},
	"profile add":    {"create"},
	"mirror status":  {"list", "describe"},

	"queue delete-subscription": {"unsubscribe"},
}

// hiddenSpellings maps further paths to the commands that they run. Unlike an alias, such a path can have another
// parent, and keeps the variables and configuration keys with which it was released.
var hiddenSpellings = map[string]string{
	"acl remove":    "acl delete",
	"quota remove":  "quota delete",
	"table drop":    "table delete",
	"queue drop":    "queue delete-subscription",
	"profile show":  "profile describe",
	"topic produce": "produce",
	"topic consume": "consume",
}

// addSpellings completes a tree of commands whose flags are final.
func addSpellings(root *cobra.Command) {
	walkCommands(root, func(cmd *cobra.Command) {
		if cmd.Flags().Lookup("execute") != nil {
			acceptDryRun(cmd)
		}
		if strings.HasPrefix(cmd.Name(), "delete") && cmd.Flags().Lookup("yes") == nil {
			cmd.Flags().BoolP("yes", "y", false, "accepted as by every delete command; this one never prompts")
			cli.CLIOnly(cmd, "yes")
		}
	})
	for path, names := range aliases {
		cmd := commandAt(root, path)
		cmd.Aliases = append(cmd.Aliases, names...)
	}
	for path, target := range hiddenSpellings {
		parent, name, _ := strings.Cut(path, " ")
		addHidden(commandAt(root, parent), name, commandAt(root, target))
	}
}

func walkCommands(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		walkCommands(sub, visit)
	}
}

// commandAt returns a command that must exist. Unlike Find, it does not add the global flags to commands.
func commandAt(parent *cobra.Command, path string) *cobra.Command {
	if path == "" {
		return parent
	}
	name, rest, _ := strings.Cut(path, " ")
	for _, sub := range parent.Commands() {
		if sub.Name() == name {
			return commandAt(sub, rest)
		}
	}
	panic(parent.CommandPath() + " has no command " + name)
}

// addHidden adds a command that shares the flags of target and runs it, with its variables and configuration keys.
func addHidden(parent *cobra.Command, name string, target *cobra.Command) {
	cmd := &cobra.Command{
		Use:               name + strings.TrimPrefix(target.Use, target.Name()),
		Short:             "The same as '" + target.CommandPath() + "'",
		Long:              target.Long,
		Example:           strings.ReplaceAll(target.Example, target.CommandPath(), parent.CommandPath()+" "+name),
		Hidden:            true,
		Args:              target.Args,
		Annotations:       map[string]string{cli.AnnotationSameAs: target.CommandPath()},
		ValidArgsFunction: target.ValidArgsFunction,
		PreRunE:           target.PreRunE,
		RunE:              target.RunE,
	}
	maps.Copy(cmd.Annotations, target.Annotations)
	cmd.Flags().AddFlagSet(target.Flags())
	parent.AddCommand(cmd)
}

// acceptDryRun adds --dry-run to a command that acts only with --execute. No value of --dry-run makes it act.
func acceptDryRun(cmd *cobra.Command) {
	dryRun := cmd.Flags().Bool("dry-run", false, "show the plan without changing anything, as without --execute")
	cli.CLIOnly(cmd, "dry-run")
	next := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		execute, _ := cmd.Flags().GetBool("execute") // the flag exists
		switch {
		case *dryRun && execute:
			return cli.UsageErrorf("--dry-run and --execute are mutually exclusive")
		case cmd.Flags().Changed("dry-run") && !*dryRun && !execute:
			return cli.UsageErrorf("--dry-run=false needs --execute")
		}
		return next(cmd, args)
	}
}

// Package flagrules deals with flags that would have no effect, given the rest of a command line.
//
// Such a flag is refused if it was typed. If it comes from the environment or the configuration file, it is a default
// for other uses of the command, and is dropped. Two kinds of typed flags get only a warning: those of a broker,
// which must start after an upgrade, and connection flags, which a shell alias passes to every command.
package flagrules

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// annotationTyped marks the flags of the command line. Flag.Changed is also true for those from other sources.
const annotationTyped = "flotilla_typed"

// Install applies the rules after the root's PersistentPreRunE, which reads the environment and the file.
func Install(a *cli.App, root *cobra.Command) {
	prepare := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		fs := cmd.Flags()
		fs.Visit(func(f *pflag.Flag) { _ = fs.SetAnnotation(f.Name, annotationTyped, []string{"true"}) }) // it exists
		if err := prepare(cmd, args); err != nil {
			return err
		}
		c := call{app: a, cmd: cmd, args: args}
		for _, check := range rules[c.name()] {
			if err := check(c); err != nil {
				return err
			}
		}
		warnOfConnectionFlags(c)
		return nil
	}
}

// Typed reports whether a flag was on the command line.
func Typed(fs *pflag.FlagSet, name string) bool {
	return fs.Lookup(name).Annotations[annotationTyped] != nil
}

// call is a command that is about to run.
type call struct {
	app  *cli.App
	cmd  *cobra.Command
	args []string
}

func (c call) name() string {
	return strings.TrimPrefix(cli.Canonical(c.cmd).CommandPath(), c.cmd.Root().Name()+" ")
}

func (c call) value(flag string) string { return c.cmd.Flags().Lookup(flag).Value.String() }

// has reports whether a flag has a value other than the zero of its type.
func (c call) has(flag string) bool {
	if c.cmd.Flags().Lookup(flag).Value.Type() == "string" {
		return c.value(flag) != ""
	}
	return !slices.Contains([]string{"", "false", "0", "0s", "[]"}, c.value(flag))
}

// typed is false for a zero value, which asks for nothing.
func (c call) typed(flag string) bool { return Typed(c.cmd.Flags(), flag) && c.has(flag) }

// typedList returns the values of a repeatable flag, if they are from the command line.
func (c call) typedList(flag string) []string {
	if !c.typed(flag) {
		return nil
	}
	return c.cmd.Flags().Lookup(flag).Value.(pflag.SliceValue).GetSlice()
}

// drop restores the default of a flag that the environment or the file has set.
func (c call) drop(flag string) error {
	f := c.cmd.Flags().Lookup(flag)
	if !f.Changed || Typed(c.cmd.Flags(), flag) {
		return nil
	}
	f.Changed = false
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.Replace(nil)
	}
	return f.Value.Set(f.DefValue)
}

// warn keeps to the format of the other lines on standard error.
func (c call) warn(flag, reason string) {
	text := "--" + flag + " has no effect " + reason
	logFormat := c.cmd.Flags().Lookup("log-format")
	if c.app.Output == cli.OutputJSON || logFormat != nil && logFormat.Value.String() == cli.OutputJSON {
		_ = cli.WriteJSON(c.app.Stderr, map[string]string{"warning": text})
		return
	}
	cli.Printf(c.app.Stderr, "flotilla: warning: %s\n", text)
}

type (
	rule      func(call) error
	condition func(call) bool
)

// dropped drops the defaults of flags under a condition. What was typed is left to the command.
func dropped(when condition, flags ...string) rule {
	return func(c call) error {
		if !when(c) {
			return nil
		}
		for _, flag := range flags {
			if err := c.drop(flag); err != nil {
				return err
			}
		}
		return nil
	}
}

// refused is dropped, and also refuses the flag if it was typed. reason continues "--flag has no effect".
func refused(when condition, flag, reason string) rule {
	return func(c call) error {
		if c.typed(flag) && when(c) {
			return cli.UsageErrorf("--%s has no effect %s", flag, reason)
		}
		return dropped(when, flag)(c)
	}
}

// warnedWithout warns of typed flags that depend on one which has no value.
func warnedWithout(needed string, flags ...string) rule {
	return warned(without(needed), "without --"+needed, flags...)
}

func warned(when condition, reason string, flags ...string) rule {
	return func(c call) error {
		for _, flag := range flags {
			if c.typed(flag) && when(c) {
				c.warn(flag, reason)
			}
		}
		return nil
	}
}

func without(flag string) condition { return func(c call) bool { return !c.has(flag) } }

func typed(flag string) condition { return func(c call) bool { return c.typed(flag) } }

func not(holds condition) condition { return func(c call) bool { return !holds(c) } }

func is(flag, value string) condition { return func(c call) bool { return c.value(flag) == value } }

// typedAs holds if the command line gives a flag this value.
func typedAs(flag, value string) condition {
	return func(c call) bool { return Typed(c.cmd.Flags(), flag) && c.value(flag) == value }
}

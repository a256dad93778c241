package cli

import (
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// App is what all commands share: the streams and the global options. It is made anew by every run.
type App struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Version is the release of the binary.
	Version string
	// Cancel ends the context of the running command. It may be nil.
	Cancel func()

	Brokers []string
	TLSDir  string
	User    string
	// PlaintextLogin allows a password or token without TLSDir.
	PlaintextLogin bool
	// PasswordFile holds the password of user.
	PasswordFile string
	TokenFile    string
	Timeout      time.Duration
	Output       string
	Config       string
	// Profile is the name in --profile. It is empty for the current profile.
	Profile string

	typed        map[string]bool // the global flags that were on the command line
	profileInUse string          // describes the profile that was applied, if any

	// NewPassword was made up at this start, for 'broker --bootstrap-admin -'. It counts if the broker begins a new
	// cluster.
	NewPassword string
}

// Prepare runs before every command: it fills in options from the environment and the file, checks the global ones,
// and applies the profile.
func (a *App) Prepare(cmd *cobra.Command) error {
	if IsCompletion(cmd) {
		return nil
	}
	a.noteCommandLine(cmd)
	if err := ApplySettings(cmd, Environ()); err != nil {
		return WithCode(ExitUsage, err)
	}
	if a.Output == OutputRaw && !a.Typed("output") && !Contains(outputFormats(cmd), OutputRaw) {
		a.Output = OutputText // raw is a default only for the commands that print records
	}
	if formats := outputFormats(cmd); !Contains(formats, a.Output) {
		got := a.Output
		a.Output = OutputText
		return UsageErrorf("unknown output format %q: use %s", got, orList(formats))
	}
	if target := Canonical(cmd); target != cmd {
		if err := BorrowSettings(cmd, target, Environ()); err != nil {
			return WithCode(ExitUsage, err)
		}
	}
	if a.Timeout <= 0 {
		return UsageErrorf("--timeout is %s: it must be more than 0", a.Timeout)
	}
	return a.applyProfile(cmd)
}

// AnnotationSameAs marks a hidden spelling. Its value is the full path of the command that it stands for.
const AnnotationSameAs = "flotilla_same_as"

// Canonical returns the command that a hidden spelling stands for, or else cmd.
func Canonical(cmd *cobra.Command) *cobra.Command {
	path := strings.Fields(cmd.Annotations[AnnotationSameAs])
	if len(path) == 0 {
		return cmd
	}
	target, _, _ := cmd.Root().Find(path[1:]) // the command exists
	return target
}

func IsCompletion(cmd *cobra.Command) bool {
	for c := cmd; c != nil; c = c.Parent() {
		switch c.Name() {
		case "completion", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd:
			return true
		}
	}
	return false
}

// GroupOf makes a command that only holds others: alone it shows its help, with an unknown name it is a usage error.
func GroupOf(cmd *cobra.Command, subs ...*cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args)
	}
	cmd.AddCommand(subs...)
	return cmd
}

func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		return unknownCommand(cmd, args)
	}
	return UsageErrorf("%s takes no arguments, got %q", cmd.CommandPath(), args[0])
}

// ExactArgs wants one argument per name.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return UsageErrorf("%s needs %s", cmd.CommandPath(), strings.Join(names[len(args):], " and "))
		case len(args) > len(names):
			return UsageErrorf("%s takes %s (%s), got %q too many", cmd.CommandPath(), Count(len(names), "argument"),
				strings.Join(names, ", "), args[len(names)])
		}
		return nil
	}
}

// AtLeastArgs wants one argument per name, and takes more.
func AtLeastArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return UsageErrorf("%s needs %s", cmd.CommandPath(), strings.Join(names[len(args):], " and "))
		}
		return nil
	}
}

const ExitCodesHint = "\n\nExit codes are listed by 'flotilla help exit-codes'."

// Finish completes the help of every command: a long text where there was only a short one, and where to read about
// exit codes.
func Finish(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		Finish(sub)
	}
	if !cmd.HasParent() || IsCompletion(cmd) {
		return
	}
	if cmd.Long == "" {
		cmd.Long = cmd.Short + "."
	}
	if !cmd.HasSubCommands() {
		cmd.Long += ExitCodesHint
	}
}

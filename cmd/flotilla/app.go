package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// app is what all commands share: the streams and the global options. It is made anew by every run.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer

	brokers []string
	tlsDir  string
	user    string
	// passwordFile holds the password of user.
	passwordFile string
	tokenFile    string
	timeout      time.Duration
	output       string
	config       string

	// newPassword was made up at this start, for 'broker --bootstrap-admin -'. It counts if the broker begins a new
	// cluster.
	newPassword string
}

const rootLong = `Flotilla is a durable, ordered, replayable log: every partition is a Raft group, and an acknowledged
record is on the disks of a quorum.

Flags take precedence over environment variables, which take precedence over the configuration file.
An option can be written in three forms:

  command line    flotilla topic create orders --partitions 12
  environment     FLOTILLA_TOPIC_CREATE_PARTITIONS=12
  file            topic:
                    create:
                      partitions: 12

Select the file with --config or FLOTILLA_CONFIG. Its extension determines the format: YAML, TOML or
JSON. Unknown keys and unknown FLOTILLA_* variables are errors. Destructive options, such as --yes
and --execute, are accepted only on the command line.

Values with units, also in --set (retention.ms=7d, retention.bytes=10GB):

  duration    500ms, 90s, 1h30m, 2d, 1w
  size        1048576, 10GB (powers of 1000), 64MiB (powers of 1024)
  time        2026-01-31, '2026-01-31 15:04' (UTC), 2026-01-31T15:04:05+01:00, -1h, Unix milliseconds

` + exitCodesHelp

// run is the program without the process: it parses args, does what they say and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr}
	root := a.rootCommand()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	code := exitCode(err)
	if code == exitFailure && ctx.Err() != nil {
		code = exitInterrupted
	}
	a.reportError(cmd, err, code)
	return code
}

// reportError writes one line for people, or one JSON object, to standard error.
func (a *app) reportError(cmd *cobra.Command, err error, code int) {
	if a.output == outputJSON {
		_ = writeJSON(a.stderr, errorReport{Error: err.Error(), ExitCode: code})
		return
	}
	if code == exitInterrupted {
		fmt.Fprintln(a.stderr, "flotilla: interrupted")
		return
	}
	fmt.Fprintf(a.stderr, "flotilla: %s\n", printableLines(strings.TrimSpace(err.Error())))
	if code == exitUsage {
		fmt.Fprintf(a.stderr, "Run '%s --help' for usage.\n", cmd.CommandPath())
	}
}

type errorReport struct {
	Error    string `json:"error"`
	ExitCode int    `json:"exitCode"`
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "flotilla",
		Short: "A Raft-replicated distributed log",
		Long:  rootLong,
		Example: "  flotilla dev --dir ./flotilla-data\n  flotilla topic create orders --partitions 12\n  echo " +
			"'hello' | flotilla produce orders\n  flotilla consume orders --from earliest --until end",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.prepare(cmd)
		},
	}
	pf := root.PersistentFlags()
	pf.StringSliceVar(&a.brokers, "brokers", []string{"127.0.0.1:7070"},
		"gRPC addresses of bootstrap brokers (host:port); one reachable broker is enough")
	pf.StringVar(&a.tlsDir, "tls-dir", "",
		"directory with ca.crt, tls.crt and tls.key for TLS (see 'flotilla certs client')")
	pf.StringVar(&a.user, "user", "", "user name for password authentication")
	pf.StringVar(&a.passwordFile, "password-file", "", "file whose first line is the password of --user")
	pf.StringVar(&a.tokenFile, "token-file", "",
		"file with a JSON Web Token (JWT) to authenticate with")
	pf.DurationVar(&a.timeout, "timeout", 30*time.Second, "request timeout")
	pf.StringVarP(&a.output, "output", "o", outputText, "output format: text or json")
	pf.StringVar(&a.config, "config", "", "configuration file (.yaml, .toml or .json)")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return withCode(exitUsage, err) })
	root.AddCommand(
		a.brokerCommand(), a.devCommand(), a.containerCommand(), a.healthCommand(), a.certsCommand(),
		a.topicCommand(), a.produceCommand(), a.consumeCommand(), a.getCommand(),
		a.queueCommand(), a.groupCommand(), a.txnCommand(), a.mqttCommand(),
		a.clusterCommand(), a.backupCommand(), a.topCommand(), a.kafkaCheckCommand(), a.kubernetesCommand(),
		a.mirrorCommand(), a.schemaCommand(),
		a.routingCommand(), a.definitionsCommand(),
		a.userCommand(), a.aclCommand(), a.quotaCommand(), a.tenantCommand(),
		a.logCommand(), a.benchCommand(), a.versionCommand(),
	)
	root.SetOut(a.stdout) // the completion commands keep the writer that they find when they are made
	root.InitDefaultCompletionCmd("completion")
	extendDurations(root)
	finish(root)
	return root
}

// prepare runs before every command: it fills in options from the environment and the file, then checks the global
// ones.
func (a *app) prepare(cmd *cobra.Command) error {
	if isCompletion(cmd) {
		return nil
	}
	if err := applySettings(cmd, environ()); err != nil {
		return withCode(exitUsage, err)
	}
	if formats := outputFormats(cmd); !contains(formats, a.output) {
		got := a.output
		a.output = outputText
		return usageErrorf("unknown output format %q: use %s", got, orList(formats))
	}
	if a.timeout <= 0 {
		return usageErrorf("--timeout is %s: it must be more than 0", a.timeout)
	}
	return nil
}

func isCompletion(cmd *cobra.Command) bool {
	for c := cmd; c != nil; c = c.Parent() {
		switch c.Name() {
		case "completion", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd:
			return true
		}
	}
	return false
}

// groupOf makes a command that only holds others: alone it shows its help, with an unknown name it is a usage error.
func groupOf(cmd *cobra.Command, subs ...*cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args[0])
	}
	cmd.AddCommand(subs...)
	return cmd
}

func unknownCommand(parent *cobra.Command, name string) error {
	var names []string
	for _, sub := range parent.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	if near := nearest(name, names); near != "" {
		return usageErrorf("unknown command %q for %q: did you mean %q?", name, parent.CommandPath(), near)
	}
	return usageErrorf("unknown command %q for %q", name, parent.CommandPath())
}

func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		return unknownCommand(cmd, args[0])
	}
	return usageErrorf("%s takes no arguments, got %q", cmd.CommandPath(), args[0])
}

// exactArgs wants one argument per name.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return usageErrorf("%s needs %s", cmd.CommandPath(), strings.Join(names[len(args):], " and "))
		case len(args) > len(names):
			return usageErrorf("%s takes %d argument(s) (%s), got %q too many", cmd.CommandPath(), len(names),
				strings.Join(names, ", "), args[len(names)])
		}
		return nil
	}
}

// atLeastArgs wants one argument per name, and takes more.
func atLeastArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usageErrorf("%s needs %s", cmd.CommandPath(), strings.Join(names[len(args):], " and "))
		}
		return nil
	}
}

const exitCodesHint = "\n\nExit codes are listed by 'flotilla --help'."

// finish completes the help of every command: a long text where there was only a short one, and where to read about
// exit codes.
func finish(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		finish(sub)
	}
	if !cmd.HasParent() || isCompletion(cmd) {
		return
	}
	if cmd.Long == "" {
		cmd.Long = cmd.Short + "."
	}
	if !cmd.HasSubCommands() {
		cmd.Long += exitCodesHint
	}
}

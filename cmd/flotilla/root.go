package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/benchcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/brokercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/clustercmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/flagrules"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/groupcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/kafkacheck"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/logcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/messagingcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/mirrorcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/profilecmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/queuecmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/schemacmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/securitycmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/tablecmd"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/topiccmd"
)

// run is the program without the process: it parses args, does what they say and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	commandCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	a := &cli.App{Stdin: stdin, Stdout: stdout, Stderr: stderr, Version: buildVersion().Version, Cancel: cancel}
	root := rootCommand(a)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(commandCtx)
	if err == nil {
		return cli.ExitOK
	}
	code := cli.ExitCode(err)
	if code == cli.ExitFailure && ctx.Err() != nil {
		code = cli.ExitInterrupted
	}
	reportError(a, cmd, err, code)
	return code
}

// reportError writes one line for people, or one JSON object, to standard error.
func reportError(a *cli.App, cmd *cobra.Command, err error, code int) {
	if a.Output == cli.OutputJSON {
		_ = cli.WriteJSON(a.Stderr, errorReport{Error: err.Error(), ExitCode: code})
		return
	}
	if code == cli.ExitInterrupted {
		fmt.Fprintln(a.Stderr, "flotilla: interrupted")
		return
	}
	fmt.Fprintf(a.Stderr, "flotilla: %s\n", cli.PrintableLines(strings.TrimSpace(err.Error())))
	if code == cli.ExitUsage {
		fmt.Fprintf(a.Stderr, "Run '%s --help' for usage.\n", cmd.CommandPath())
	}
}

type errorReport struct {
	Error    string `json:"error"`
	ExitCode int    `json:"exitCode"`
}

func rootCommand(a *cli.App) *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:   "flotilla",
		Short: "A Raft-replicated distributed log",
		Long:  introduction + "\n\n" + optionsHelp + "\n\n" + cli.ExitCodesHelp,
		Example: "  flotilla dev --dir ./flotilla-data\n  flotilla topic create orders --partitions 12\n  echo " +
			"'hello' | flotilla produce orders\n  flotilla consume orders --from earliest --until end",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return printVersion(a)
			}
			return cmd.Help()
		},
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.Prepare(cmd)
		},
	}
	root.Flags().BoolVar(&showVersion, "version", false, "without a command, the same as 'flotilla version'")
	cli.CLIOnly(root, "version")
	pf := root.PersistentFlags()
	pf.StringSliceVar(&a.Brokers, "brokers", []string{"127.0.0.1:7070"},
		"gRPC addresses of bootstrap brokers (host:port); one reachable broker is enough")
	pf.StringVar(&a.TLSDir, "tls-dir", "",
		"directory with ca.crt, tls.crt and tls.key for TLS (see 'flotilla certs client')")
	pf.StringVar(&a.User, "user", "", "user name for password authentication")
	pf.StringVar(&a.PasswordFile, "password-file", "", "file whose first line is the password of --user")
	pf.StringVar(&a.TokenFile, "token-file", "",
		"file with a JSON Web Token (JWT) to authenticate with")
	pf.BoolVar(&a.PlaintextLogin, "plaintext-login", false,
		"without --tls-dir, send the password or token unencrypted")
	pf.DurationVar(&a.Timeout, "timeout", 30*time.Second, "request timeout")
	pf.StringVarP(&a.Output, "output", "o", cli.OutputText, "output format: text or json")
	pf.StringVar(&a.Config, "config", "", "configuration file (.yaml, .toml or .json)")
	root.SetFlagErrorFunc(cli.FlagError)
	root.AddCommand(
		clustercmd.HealthCommand(a),
		topiccmd.TopicCommand(a), recordcmd.ProduceCommand(a), recordcmd.ConsumeCommand(a), recordcmd.GetCommand(a),
		topiccmd.TraceCommand(a), tablecmd.TableCommand(a),
		queuecmd.QueueCommand(a), groupcmd.GroupCommand(a), groupcmd.TxnCommand(a), messagingcmd.MQTTCommand(a),
		clustercmd.ClusterCommand(a), clustercmd.BackupCommand(a), clustercmd.TopCommand(a),
		clustercmd.KubernetesCommand(a), clustercmd.ConnectionCommand(a),
		mirrorcmd.MirrorCommand(a), schemacmd.SchemaCommand(a),
		messagingcmd.RoutingCommand(a), messagingcmd.DefinitionsCommand(a),
		securitycmd.UserCommand(a), securitycmd.ACLCommand(a), securitycmd.QuotaCommand(a), securitycmd.TenantCommand(a),
		benchcmd.BenchCommand(a),
	)
	for _, local := range []*cobra.Command{
		brokercmd.BrokerCommand(a), brokercmd.DevCommand(a), brokercmd.ContainerCommand(a), securitycmd.CertsCommand(a),
		kafkacheck.KafkaCheckCommand(a), logcmd.LogCommand(a), profilecmd.ProfileCommand(a), versionCommand(a),
		brokercmd.ObjectStoreCommand(a),
		securitycmd.SecretsKeyCommand(a), manPagesCommand(a),
	} {
		root.AddCommand(cli.WithoutProfile(local))
	}
	acceptApplicationNames(root)
	completeNames(a, root)
	root.SetOut(a.Stdout) // the completion commands keep the writer that they find when they are made
	root.InitDefaultCompletionCmd("completion")
	flagrules.Install(a, root)
	cli.ExtendDurations(root)
	a.RegisterProfileFlag(root)
	addSpellings(root)
	cli.Finish(root)
	setHelp(root)
	return root
}

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// onlyWithExecute are the released commands that change nothing without --execute. New commands take only --dry-run.
var onlyWithExecute = []string{"cluster recover", "group reset-offsets", "topic reset-reader"}

var (
	otherVerb    = regexp.MustCompile(`^(remove|rm|drop|destroy|del|show|info|ls)(-|$)`)
	otherFlag    = regexp.MustCompile(`^(validate-only|preview|plan|dry|apply|confirm|no-confirm)$`)
	otherWording = regexp.MustCompile(`PARTITION:OFFSET|--message \d+:\d|--validate-only|` +
		`\b(LOCKED|UNACKNOWLEDGED|WAITING)\b|flotilla \w+ (remove|drop|show)\b`)
)

// brokenConventions returns what a visible command spells differently from the others.
func brokenConventions(cmd *cobra.Command) (broken []string) {
	require := func(ok bool, rule string) {
		if !ok {
			broken = append(broken, rule)
		}
	}
	flags := cmd.LocalFlags()
	require(!otherVerb.MatchString(cmd.Name()), "the verbs are list, describe and delete")
	if strings.HasPrefix(cmd.Name(), "delete") {
		require(flags.Lookup("yes") != nil, "a delete command accepts --yes")
	}
	if cmd.Name() == "create" || cmd.Name() == "add" {
		for _, verb := range []string{"list", "delete"} {
			_, rest, _ := cmd.Parent().Find([]string{verb})
			require(len(rest) == 0, "what can be created has the command "+verb)
		}
	}
	released := slices.Contains(onlyWithExecute, strings.TrimPrefix(cmd.CommandPath(), "flotilla "))
	require(released == (flags.Lookup("execute") != nil), "exactly the commands in onlyWithExecute have --execute")
	texts := []string{cmd.Use, cmd.Short, cmd.Long, cmd.Example}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		texts = append(texts, f.Usage)
		require(!otherFlag.MatchString(f.Name), "a preview is --dry-run, and a confirmation --yes")
		if f.Name == "yes" {
			require(f.Shorthand == "y" && f.Annotations[cli.AnnotationCLIOnly] != nil, "--yes is -y, and cli.CLIOnly")
		}
	})
	wording := otherWording.FindString(strings.Join(texts, "\n"))
	require(wording == "", "the help has the old spelling "+wording)
	return broken
}

func TestCommandConventions(t *testing.T) {
	walkCommands(rootCommand(new(cli.App)), func(cmd *cobra.Command) {
		var names []string
		for _, sub := range cmd.Commands() {
			names = append(append(names, sub.Name()), sub.Aliases...)
		}
		slices.Sort(names)
		if len(slices.Compact(slices.Clone(names))) != len(names) {
			t.Errorf("%s has a name twice: %v", cmd.CommandPath(), names)
		}
		if broken := brokenConventions(cmd); !cmd.Hidden && len(broken) > 0 {
			t.Errorf("%s: %q", cmd.CommandPath(), broken)
		}
	})
	wrong := &cobra.Command{Use: "drop PARTITION:OFFSET"}
	for _, name := range []string{"execute", "preview", "yes"} {
		wrong.Flags().Bool(name, false, "")
	}
	if broken := brokenConventions(wrong); len(broken) != 5 {
		t.Errorf("of 5 mistakes, these are found: %q", broken)
	}
}

func TestRootHelpIsShortAndComplete(t *testing.T) {
	help := runCLI(t, "", "--help").stdout
	if strings.Count(help, "\n") > 36 || regexp.MustCompile(`.{81}`).MatchString(help) {
		t.Errorf("the help exceeds 36 lines of 80 columns:\n%s", help)
	}
	described := runCLI(t, "", "help", "commands").stdout
	for _, cmd := range rootCommand(new(cli.App)).Commands() {
		if !cmd.Hidden && strings.Count(described, "\n  "+cmd.Name()+" ") != 1 {
			t.Errorf("%s must be in commandGroups once", cmd.Name())
		}
	}
	for topic, want := range map[string]string{"options": "--tls-dir", "exit-codes": "denied", "queue": "redrive"} {
		if got := runCLI(t, "", "help", topic); !strings.Contains(got.stdout, want) {
			t.Errorf("help %s: %+v", topic, got)
		}
	}
}

func TestBrokerHelpGroupsEveryFlag(t *testing.T) {
	help := runCLI(t, "", "broker", "--help").stdout
	commandAt(rootCommand(new(cli.App)), "broker").LocalFlags().VisitAll(func(f *pflag.Flag) {
		_, section, _ := strings.Cut(help, "\n"+subjectOfFlag(f.Name)+":")
		section, _, _ = strings.Cut(section, "\n\n")
		if !f.Hidden && !strings.Contains(section, "\n      --"+f.Name+" ") {
			t.Errorf("--%s is not under %q", f.Name, subjectOfFlag(f.Name))
		}
	})
}

func TestHintsNameCommands(t *testing.T) {
	for typed, hint := range cli.CommandHints {
		if got := runCLI(t, "", strings.Fields(typed)...); got.code != cli.ExitUsage || !strings.Contains(got.stderr, hint) {
			t.Errorf("%s: %+v", typed, got)
		}
		cmd, rest, err := rootCommand(new(cli.App)).Find(strings.Fields(hint))
		if err != nil || cmd.Hidden || cmd.HasSubCommands() && len(rest) > 0 {
			t.Errorf("%q is no command: %v", hint, err)
		}
	}
}

func TestGuessedCommands(t *testing.T) {
	d := startDev(t, t.TempDir())
	t.Setenv("FLOTILLA_BROKERS", d.grpc)
	t.Setenv("FLOTILLA_CONSUME_FORMAT", "<%s>")
	t.Setenv("FLOTILLA_TOPIC_CREATE_VALIDATE_ONLY", "false")
	for _, step := range []struct {
		code       int
		args, says string
	}{
		{cli.ExitOK, "topic create orders --dry-run", "would create"},
		{cli.ExitOK, "topic create orders --validate-only", "would create"},
		{cli.ExitOK, "topic create orders -p 2 -r 1 -c retention.ms=1d", "2 partitions, replication factor 1"},
		{cli.ExitOK, "topic alter-config orders --set retention.ms=2d", "86400000 -> 172800000"},
		{cli.ExitOK, "topic produce orders -p 0", "1 record"},
		{cli.ExitOK, "group reset-offsets g --topics orders --to latest", "dry run"},
		{cli.ExitOK, "group reset-offsets g --topics orders --to latest --dry-run", "dry run"},
		{cli.ExitUsage, "group reset-offsets g --topics orders --to latest --dry-run=false", "needs --execute"},
		{cli.ExitUsage, "group reset-offsets g --topics orders --to latest --dry-run --execute", "mutually exclusive"},
		{cli.ExitUsage, "topic reset-reader orders g --to latest --dry-run --execute", "mutually exclusive"},
		{cli.ExitUsage, "cluster recover --lost 2 --dry-run --execute", "mutually exclusive"},
		{cli.ExitOK, "topic consume orders -g g --until end", "<hello>"},
		{cli.ExitOK, "trace orders 0:0", "committed offset 1"},
		{cli.ExitOK, "cluster info", "3 brokers"},
		{cli.ExitOK, "queues declare mails", "mails"},
		{cli.ExitNotFound, "queue delete-subscription mails audit -y", "audit"},
		{cli.ExitFailure, "queue redrive mails.dead --message 0@7", "no message at 0@7"},
		{cli.ExitFailure, "queue redrive mails.dead --message 0:7", "no message at 0@7"},
		{cli.ExitNotFound, "quota delete --client-id c -y", "no such quota"},
		{cli.ExitUsage, "list queues", `"flotilla queue list"`},
		{cli.ExitUsage, "list exchanges", `"flotilla routing exchanges"`},
		{cli.ExitUsage, "declare queue --name mails", `"flotilla queue create"`},
		{cli.ExitUsage, "consume orders --offset start", "did you mean --from?"},
	} {
		got := runCLI(t, "hello\n", strings.Fields(step.args)...)
		if got.code != step.code || !strings.Contains(got.stdout+got.stderr, step.says) {
			t.Errorf("%s: %+v, want %d and %q", step.args, got, step.code, step.says)
		}
	}
}

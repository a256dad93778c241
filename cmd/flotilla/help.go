package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const introduction = `Flotilla is a message broker on a Raft-replicated log. It serves the clients of
Kafka, RabbitMQ, ActiveMQ, MQTT, Pulsar, SQS, Kinesis and Pub/Sub.`

const optionsHelp = `Flags take precedence over environment variables, which take precedence over
the configuration file.
A profile supplies the connection options that none of these sets (see 'flotilla profile').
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
  time        2026-01-31, '2026-01-31 15:04' (UTC), 2026-01-31T15:04:05+01:00, -1h, Unix milliseconds`

const moreHelp = `More help:
  flotilla COMMAND --help    The flags of a command, with examples
  flotilla help commands     What each command does
  flotilla help options      --brokers, --tls-dir, logins, variables and units
  flotilla help exit-codes   The exit codes`

// commandGroups has each top-level command once. The short help describes the commands of the first describedGroups,
// and only names the others.
var commandGroups = []struct{ title, names string }{
	{"Messages", "topic produce consume group queue trace"},
	{"Brokers", "dev broker cluster"},
	{"Data", "get schema table txn routing mqtt"},
	{"Monitoring", "health top connection bench log"},
	{"Security", "user acl quota tenant certs secrets-key"},
	{"Backup and migration", "backup mirror object-store definitions kafka-check"},
	{"Setup", "profile container kubernetes completion version"},
}

const describedGroups = 2

// helpTopics are the arguments of 'flotilla help' that are not commands.
var helpTopics = map[string]func(w io.Writer, root *cobra.Command){
	"commands": func(w io.Writer, root *cobra.Command) { writeCommands(w, root, len(commandGroups)) },
	"options": func(w io.Writer, root *cobra.Command) {
		fmt.Fprintf(w, "Global flags:\n%s\n%s\n", root.PersistentFlags().FlagUsages(), optionsHelp)
	},
	"exit-codes": func(w io.Writer, _ *cobra.Command) { fmt.Fprintln(w, cli.ExitCodesHelp) },
}

func setHelp(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root {
			standard(cmd, args)
			return
		}
		w := root.OutOrStdout()
		fmt.Fprintf(w, "%s\n\nUsage: flotilla COMMAND [flags]\n\n", introduction)
		writeCommands(w, root, describedGroups)
		fmt.Fprintf(w, "\nExamples:\n%s\n\n%s\n", root.Example, moreHelp)
	})
	commandAt(root, "broker").SetUsageFunc(writeBrokerUsage)

	root.InitDefaultHelpCmd()
	help := commandAt(root, "help")
	root.RemoveCommand(help) // Execute adds it again
	helpForCommand := help.Run
	help.Run = func(cmd *cobra.Command, args []string) {
		if topic, ok := helpTopics[strings.Join(args, " ")]; ok {
			topic(cmd.OutOrStdout(), root)
			return
		}
		helpForCommand(cmd, args)
	}
}

// writeCommands lists all groups, and describes the commands of the first ones.
func writeCommands(w io.Writer, root *cobra.Command, described int) {
	for _, group := range commandGroups[:described] {
		fmt.Fprintf(w, "%s:\n", group.title)
		for name := range strings.FieldsSeq(group.names) {
			fmt.Fprintf(w, "  %-13s%s\n", name, commandAt(root, name).Short)
		}
		fmt.Fprintln(w)
	}
	for _, group := range commandGroups[described:] {
		fmt.Fprintf(w, "%-22s%s\n", group.title+":", strings.ReplaceAll(group.names, " ", ", "))
	}
}

package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// CommandHints maps commands of rpk and rabbitmqadmin to their counterparts. They are not aliases, because their
// arguments or effects differ.
var CommandHints = map[string]string{
	"topic add-partitions": "topic alter TOPIC --partitions TOTAL",
	"topic trim-prefix":    "topic delete-records",
	"group seek":           "group reset-offsets",
	"cluster config":       "cluster settings",
	"user create":          "user set",
	"user declare":         "user set",
	"queue get":            "queue peek",
	"queue consume":        "queue receive",
	"queue alter":          "topic alter",
	"schema create":        "schema register",
	"security acl":         "acl",
	"security user":        "user",
	"registry":             "schema",
	"publish":              "queue send",
	"exchanges":            "routing exchanges",
	"bindings":             "routing bindings",
	"consumers":            "routing consumers",
	"export":               "definitions export",
	"import":               "definitions import",
	"status":               "cluster status",
	"overview":             "cluster status",
	"nodes":                "cluster status",
}

// flagHints maps flags of other tools to their counterparts.
var flagHints = map[string]string{
	"bootstrap-server": "brokers", "host": "brokers", "port": "brokers", "username": "user", "password": "password-file",
	"token": "token-file", "tls": "tls-dir", "use-tls": "tls-dir", "offset": "from", "from-beginning": "from",
	"num": "count", "max-messages": "count", "replicas": "replication-factor", "topic-config": "set", "dry": "dry-run",
	"no-confirm": "yes", "format": "output", "allow-principal": "principal",
}

// unknownCommand returns the error for words that follow parent, of which the first is none of its commands.
func unknownCommand(parent *cobra.Command, words []string) error {
	if meant := meantCommand(parent, words); meant != "" {
		return UsageErrorf("unknown command %q for %q: did you mean %q?", words[0], parent.CommandPath(), meant)
	}
	return UsageErrorf("unknown command %q for %q", words[0], parent.CommandPath())
}

func meantCommand(parent *cobra.Command, words []string) string {
	typed := slices.Concat(strings.Fields(parent.CommandPath())[1:], words)
	keys := []string{typed[0]}
	if len(typed) > 1 {
		keys = append(keys, typed[0]+" "+typed[1])
	}
	if len(typed) > 1 && !parent.HasParent() { // rabbitmqadmin puts the verb first
		cmd, rest, err := parent.Find([]string{typed[1], typed[0]})
		if err == nil && len(rest) == 0 {
			return cmd.CommandPath()
		}
		keys = append(keys, typed[1]+" "+typed[0], typed[1])
	}
	for _, key := range keys {
		if hint, ok := CommandHints[key]; ok {
			return "flotilla " + hint
		}
	}
	var names []string
	for _, sub := range parent.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return nearest(words[0], names)
}

// FlagError makes a usage error of a failure to parse flags, and suggests what may have been meant.
func FlagError(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return WithCode(ExitUsage, err)
	}
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
		return unknownCommand(cmd, words)
	}
	if unknown.GetSpecifiedShortnames() != "" {
		return WithCode(ExitUsage, err)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	name := unknown.GetSpecifiedName()
	if hint := flagHints[name]; slices.Contains(names, "--"+hint) {
		name = hint
	}
	return UsageErrorf("%w%s", err, didYouMean("--"+name, names))
}

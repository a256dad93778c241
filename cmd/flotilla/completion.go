package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/listnames"
)

// argumentListers has the lister for each word of a usage line that stands for an object of the cluster. A key with a
// top-level command applies only below that command.
var argumentListers = map[string]cli.NameLister{
	"TOPIC": listnames.Topics, "QUEUE": listnames.Queues,
	"READER": listnames.Readers, "GROUP": listnames.Groups, "MEMBER": listnames.Members,
	"TRANSACTIONAL-ID": listnames.Transactions, "SUBJECT": listnames.Subjects, "CLIENT-ID": listnames.MQTTSessions,
	"BACKUP": listnames.Backups, "BROKER": listnames.Brokers,
	"user NAME": listnames.Users, "tenant NAME": listnames.Tenants, "mirror NAME": listnames.Mirrors,
}

// flagListers is argumentListers for flags. topicFlags has further ones.
var flagListers = map[string]cli.NameLister{
	"topic": listnames.Topics, "group": listnames.Groups, "dead-letter": listnames.Queues,
	"reader": listnames.Readers, "broker": listnames.Brokers,
	"subject": listnames.Subjects, "key-subject": listnames.Subjects, "value-subject": listnames.Subjects,
}

// completeNames lets a shell complete the names in the arguments and flags of all commands.
func completeNames(a *cli.App, root *cobra.Command) {
	walkCommands(root, func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "flotilla ")
		for flag, list := range flagListers {
			completeFlag(a, cmd, flag, list)
		}
		for _, flag := range topicFlags[path] {
			completeFlag(a, cmd, flag, listnames.Topics)
		}
		if cmd.ValidArgsFunction == nil && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = completeArguments(a, path, argumentWords(cmd))
		}
	})
}

func completeFlag(a *cli.App, cmd *cobra.Command, flag string, list cli.NameLister) {
	if cmd.Flags().Lookup(flag) == nil {
		return
	}
	complete := func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.CompleteNames(cmd, list, args, prefix), cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(flag, complete) // fails only for a flag that is in both tables
}

func completeArguments(a *cli.App, path string, words []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		list := listerOf(path, wordAt(words, len(args)))
		switch {
		case list == nil:
			return nil, cobra.ShellCompDirectiveDefault // the shell offers files
		case cmd.Name() == "create" || slices.Contains(keepNames, path):
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.CompleteNames(cmd, list, args, prefix), cobra.ShellCompDirectiveNoFileComp
	}
}

// wordAt returns the word of a usage line for the argument at an index, or nothing. A last word with dots repeats.
func wordAt(words []string, index int) string {
	if last := len(words) - 1; last >= 0 && strings.HasSuffix(words[last], "...") {
		index = min(index, last)
	}
	if index >= len(words) {
		return ""
	}
	return strings.TrimSuffix(words[index], "...")
}

func listerOf(path, word string) cli.NameLister {
	if path == "queue subscribe" || path == "queue subscriptions" || path == "queue delete-subscription" {
		word = strings.Replace(word, "QUEUE", "TOPIC", 1) // any topic can have subscriptions
	}
	top, _, _ := strings.Cut(path, " ")
	if list, ok := argumentListers[top+" "+word]; ok {
		return list
	}
	return argumentListers[word]
}

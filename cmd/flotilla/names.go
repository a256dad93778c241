package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// keepNames are the commands whose arguments name something new, something of another server, or an MQTT topic.
var keepNames = []string{"topic create", "queue create", "queue import", "mqtt delete-retained"}

// topicFlags lists, by command, the flags whose values are existing topics or queues.
var topicFlags = map[string][]string{
	"queue redrive": {"to", "allow"}, "group reset-offsets": {"topics"}, "routing preview": {"topic"},
}

// acceptApplicationNames lets each command with an argument TOPIC or QUEUE take the name that applications use.
func acceptApplicationNames(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		acceptApplicationNames(sub)
	}
	path, next := strings.TrimPrefix(cmd.CommandPath(), "flotilla "), cmd.RunE
	if next == nil || slices.Contains(keepNames, path) {
		return
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, name := range topicFlags[path] {
			if err := storeFlag(cmd.Flags().Lookup(name).Value); err != nil {
				return err
			}
		}
		words := argumentWords(cmd)
		at := slices.IndexFunc(words, func(word string) bool { return word == "TOPIC" || word == "QUEUE" })
		if at < 0 || at >= len(args) || flagText(cmd, "matching") == "true" {
			return next(cmd, args)
		}
		typed, stored := args[at], topicname.Stored(args[at])
		if typed == stored {
			return next(cmd, args)
		}
		args = slices.Clone(args)
		args[at] = stored
		if err := storeReader(cmd, args, slices.Index(words, "READER"), typed); err != nil {
			return err
		}
		if err := next(cmd, args); err != nil {
			return fmt.Errorf("%s: %w", typed, err)
		}
		return nil
	}
}

// argumentWords returns the words that follow a command's name in its usage line, without brackets.
func argumentWords(cmd *cobra.Command) []string {
	return strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(cmd.Use))[1:]
}

// storeReader converts the name of a reader that is named after its topic. at is the index of its argument, or -1.
func storeReader(cmd *cobra.Command, args []string, at int, topic string) error {
	if kind := flagText(cmd, "kind"); kind != "" && !cli.NamedAsTopic(kind) {
		return nil
	}
	if at >= 0 && at < len(args) && args[at] == topic {
		args[at] = topicname.Stored(topic)
	}
	if flagText(cmd, "reader") == topic {
		return storeFlag(cmd.Flags().Lookup("reader").Value)
	}
	return nil
}

func storeFlag(value pflag.Value) error {
	list, isList := value.(pflag.SliceValue)
	if !isList {
		return value.Set(topicname.Stored(value.String()))
	}
	var stored []string
	for _, name := range list.GetSlice() {
		stored = append(stored, topicname.Stored(name))
	}
	return list.Replace(stored)
}

// flagText is empty for a flag that the command does not have.
func flagText(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}

package console

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/shell"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// nameAt is the position of the resource's name in a command, by the command's first word.
var nameAt = map[string]int{"consume": 1, "group": 2, "queue": 2, "topic": 2,
	"mirror": 2, "table": 2, "txn": 2, "user": 2}

// command returns a flotilla command to paste into a shell. Clients choose the names in it, so each word is quoted, and
// the result is one line without control characters.
func command(words ...string) string {
	if namesTopic(words) {
		words = slices.Clone(words)
		words[2] = topicname.Shown(words[2])
	}
	if i, ok := nameAt[words[0]]; ok && i < len(words) && strings.HasPrefix(words[i], "-") {
		words = slices.Concat(words[:i], words[i+1:], []string{"--", words[i]}) // or the name would be read as a flag
	}
	return quotedCommand(words)
}

// namesTopic reports whether the third word of a command is an existing topic or queue.
func namesTopic(words []string) bool {
	return len(words) > 2 && slices.Contains([]string{"queue", "topic", "table"}, words[0]) &&
		words[1] != "create" && words[1] != "reassign"
}

// topicCommand is command for a subcommand of topic with any number of names.
func topicCommand(subcommand string, names []string, flags ...string) string {
	words := []string{"topic", subcommand}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return quotedCommand(slices.Concat(words, flags, []string{"--"}, names))
	}
	return quotedCommand(slices.Concat(words, names, flags))
}

func quotedCommand(words []string) string { return shell.Command(words...) }

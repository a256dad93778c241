package readers

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/shell"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// Stops is a set of states in which the brokers deliver nothing to a reader, whatever its clients do.
type Stops uint8

// The states.
const (
	StopPaused Stops = 1 << iota
	StopMirror
	StopOffline
	StopPushDenied
	StopDetached
	StopTable
)

// stopTexts describes each state. The names appear in the gRPC API and the CLI, and never change.
var stopTexts = []struct {
	stop              Stops
	name, cause, next string
	words             func(Entry) []string // of the command, if there is one
}{
	{StopPaused, "paused", "The reader is paused.", "Resume it", func(e Entry) []string {
		return withNames([]string{"topic", "resume-reader"}, topicname.Shown(e.Topic), e.Kind.Shown(e.Name))
	}},
	{StopMirror, "mirror", "The topic is read-only in a mirror, so the other cluster delivers its messages.",
		"To deliver them here, promote the mirror that 'flotilla mirror status' names",
		func(Entry) []string { return []string{"mirror", "promote", "NAME"} }},
	{StopOffline, "offline", "A partition has no leader, so its messages are not delivered.",
		"Start the brokers that are down", func(Entry) []string { return []string{"cluster", "status"} }},
	{StopPushDenied, "push-denied", "Pushes are paused, because their owner was deleted or lacks a permission.",
		"Set the push configuration again, or grant the permission that this names",
		func(Entry) []string { return []string{"cluster", "status"} }},
	{StopDetached, "detached", "The subscription is detached from its topic.",
		"Delete it and create it again with a Pub/Sub client.", nil},
	{StopTable, "table-stopped", "The table cannot commit.", "See the cause and its remedy",
		func(e Entry) []string { return withNames([]string{"table", "describe"}, topicname.Shown(e.Topic)) }},
}

// withNames appends names to a command so that none is read as a flag.
func withNames(words []string, names ...string) []string {
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = append(words, "--")
	}
	return append(words, names...)
}

// String names the states, separated by commas.
func (s Stops) String() string {
	var names []string
	for _, t := range stopTexts {
		if s&t.stop != 0 {
			names = append(names, t.name)
		}
	}
	return strings.Join(names, ",")
}

// Advice explains one state, and says what ends it.
type Advice struct{ What, Next string }

// Advice explains each of the reader's stops. The entry must have the names that the caller uses.
func (e Entry) Advice() (list []Advice) {
	for _, t := range stopTexts {
		if e.Stops&t.stop == 0 {
			continue
		}
		a := Advice{t.cause, t.next}
		if t.words != nil {
			a.Next += ": " + shell.Command(t.words(e)...)
		}
		list = append(list, a)
	}
	return list
}

// AdviceText joins the results of Advice.
func (e Entry) AdviceText(separator string) string {
	var parts []string
	for _, a := range e.Advice() {
		parts = append(parts, a.What+" "+a.Next)
	}
	return strings.Join(parts, separator)
}

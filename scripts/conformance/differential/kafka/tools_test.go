package kafka

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// tool CLASS WORD... [input=LINE,...] runs one of Kafka's command-line tools from the real server's package. In its
// words, "%" stands for the namespace. The answer has the exit code and the sorted lines of the standard output.
func (s *session) tool() []string {
	args := []string{s.step.Arg(0), "--bootstrap-server", s.anyBroker()}
	for _, word := range s.step.Words[1:] {
		if !strings.HasPrefix(word, "input=") {
			args = append(args, strings.ReplaceAll(word, "%", s.prefix))
		}
	}
	cmd := java(s.ctx, filepath.Join(flag.Lookup("packages").Value.String(), "kafka"), args...)
	cmd.Stdin = strings.NewReader(strings.ReplaceAll(s.step.Option("input"), ",", "\n"))
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		return []string{err.Error()}
	}
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(string(out), s.prefix, "")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	slices.Sort(lines)
	return append(lines, fmt.Sprint("exit code ", cmd.ProcessState.ExitCode()))
}

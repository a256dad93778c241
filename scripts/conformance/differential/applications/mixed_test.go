package applications

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// everyone has the libraries that know all verbs of this file. A step can name it instead of one library. rskafka knows
// only write, read and bounds.
var everyone = []string{"java", "confluent", "kafka-python", "aiokafka", "kafkajs", "franz-go", "sarama", "kafka-go"}

// metadataReaders can show the metadata of any commit. confluent-kafka reads beyond the end of metadata that lacks its
// own terminating zero, from Kafka too. The verb resume checks that it reads the offset.
var metadataReaders = slices.DeleteFunc(slices.Clone(everyone), func(name string) bool { return name == "confluent" })

// askEach asks the step's libraries about the topic. It shows the first answer, and those that are not the same.
func (s *session) askEach(call harness.Call, args ...string) ([]string, error) {
	libraries := []string{call.Arg(0)}
	if call.Arg(0) == "everyone" {
		libraries = everyone
	}
	if call.Arg(0) == "everyone" && call.Verb == "committed" {
		libraries = metadataReaders
	}
	var lines []string
	for i, library := range libraries {
		words, err := s.ask(call.Context, library, call.Verb, append([]string{s.topic}, args...)...)
		if err != nil {
			return lines, fmt.Errorf("%s: %w", library, err)
		}
		if line := showWords(words); i == 0 {
			lines = append(lines, line)
		} else if line != lines[0] {
			lines = append(lines, library+": "+line)
		}
	}
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" }), nil
}

func showWords(words []string) string {
	var records []record
	var shown []string
	for _, word := range words {
		if r, ok := parseRecord(word); ok {
			records = append(records, r)
		} else {
			shown = append(shown, word)
		}
	}
	if len(records) > 0 {
		shown = append(shown, summary(records))
	}
	return strings.TrimSpace(strings.Join(shown, " "))
}

// relay is "VERB LIBRARY ARGUMENT..." for a request of the drivers' protocol.
func (s *session) relay(call harness.Call) ([]string, error) {
	return s.askEach(call, call.Args()[1:]...)
}

// write is "write LIBRARY CODEC plain|commit|abort SHAPES size=BYTES".
func (s *session) write(call harness.Call) ([]string, error) {
	args := append([]string{s.topic, call.Arg(1), call.Arg(2)}, s.newRecords(call.Arg(3), call.Int("size", 100))...)
	outcomes, err := s.ask(call.Context, call.Arg(0), "write", args...)
	if err == nil {
		err = s.awaitMarkers(call.Context)
	}
	if err != nil {
		return outcomes, err
	}
	return s.awaitVisible(call, outcomes)
}

// read is "read LIBRARY OFFSET". It reads as many records as are committed from there on.
func (s *session) read(call harness.Call) ([]string, error) {
	log, err := s.log(call.Context, kgo.ReadCommitted())
	if err != nil {
		return nil, err
	}
	count := len(slices.DeleteFunc(log[0], func(r record) bool { return r.offset < number(call.Arg(1)) }))
	if count == 0 {
		return nil, nil
	}
	return s.askEach(call, call.Arg(1), fmt.Sprint(count))
}

// configure is "configure LIBRARY NAME VALUE".
func (s *session) configure(call harness.Call) ([]string, error) {
	failure, err := s.relay(call)
	if err != nil || len(failure) > 0 {
		return failure, err
	}
	return nil, s.awaitSetting(call.Context, kmsg.ConfigResourceTypeTopic, call.Arg(1), call.Arg(2))
}

package applications

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// script collects the steps of a generated program.
type script struct {
	random *rand.Rand
	steps  []harness.Step
}

func (s *script) add(verb string, words ...string) {
	s.steps = append(s.steps, harness.NewStep(verb, words...))
}

func (s *script) pick(choices ...string) string { return harness.Pick(s.random, choices...) }
func (s *script) oneIn(n int) bool              { return s.random.IntN(n) == 0 }
func (s *script) below(n int) string            { return fmt.Sprint(s.random.IntN(n)) }

// vary returns a third of some settings. Each is written as name=value|value, and gets one of those values.
func (s *script) vary(settings ...string) []string {
	var words []string
	for _, setting := range settings {
		name, values, _ := strings.Cut(setting, "=")
		words = append(words, harness.Sometimes(s.random, 3, name+"="+s.pick(strings.Split(values, "|")...)))
	}
	return words
}

// generate makes only programs whose results Kafka defines, however their steps are timed.
func generate(random *rand.Rand) harness.Scenario {
	s := &script{random: random}
	if s.oneIn(4) {
		s.mixed()
	} else {
		s.pipeline()
	}
	s.add("stored")
	kills := slices.ContainsFunc(s.steps, func(step harness.Step) bool { return step.Verb == "kill" })
	return harness.Scenario{Steps: s.steps, Exclusive: kills}
}

func (s *script) topicSettings() []string {
	return s.vary("message.timestamp.type=LogAppendTime", "compression.type=uncompressed|gzip|snappy|lz4|zstd")
}

// mixed lets all libraries take turns with one partition and one group.
func (s *script) mixed() {
	s.add("topic", append([]string{"1"}, s.topicSettings()...)...)
	anyone := append([]string{"rskafka"}, everyone...)
	written, unread := 0, 0 // committed records: all, and at least so many from the group's offset on
	for range 6 + s.random.IntN(6) {
		switch action := s.random.IntN(10); {
		case action < 2 || unread == 0:
			count := s.write(s.pick(anyone...))
			written += count
			unread += count
		case action < 4:
			s.add("read", s.pick(anyone...), s.below(written))
		case action < 6:
			s.add("resume", s.pick(everyone...))
			unread--
		case action == 6:
			unread = s.random.IntN(written)
			s.add("commit", s.pick(everyone...), fmt.Sprint(written-unread-1), "note"+s.below(10))
			s.add("committed", s.pick(metadataReaders...))
			s.add("resume", s.pick(everyone...))
		case action == 7:
			name := s.pick("retention.ms", "retention.bytes", "segment.ms", "delete.retention.ms")
			s.add("configure", s.pick(everyone...), name, fmt.Sprint(900_000_000+len(s.steps)))
			s.add("setting", s.pick(everyone...), name)
		case action == 8:
			s.add("bounds", s.pick(anyone...))
		default:
			s.add("move", "0")
		}
	}
}

// write returns how many records it commits.
func (s *script) write(library string) int {
	ending := s.pick("plain", "plain", "commit", "abort")
	if library == "rskafka" || library == "kafka-go" {
		ending = "plain"
	}
	shapes := s.shapes(1, "", "h", "k", "t", "e")
	codec := s.pick(codecs...)
	// The LZ4 plug-in of kafkajs cannot read the frames of the other two, and Kafka refuses its own.
	if codec == "lz4" && slices.Contains([]string{"kafkajs", "aiokafka", "rskafka"}, library) {
		codec = "gzip"
	}
	s.add("write", library, codec, ending, strings.Join(shapes, ","), "size="+s.pick("0", "100", "5000"))
	if ending == "abort" {
		return 0
	}
	return len(shapes)
}

func (s *script) shapes(partitions int, letters ...string) []string {
	shapes := make([]string, 1+s.random.IntN(12))
	for i := range shapes {
		shapes[i] = s.below(partitions) + s.pick(letters...)
	}
	return shapes
}

package applications

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// producer is "producer LIBRARY NAME SETTING...".
func (s *session) producer(call harness.Call) ([]string, error) {
	s.producers[call.Arg(1)] = call.Arg(0)
	return s.ask(call.Context, call.Arg(0), "producer", append([]string{call.Arg(1)}, settings(call.Step)...)...)
}

func (s *session) askProducer(call harness.Call, args ...string) ([]string, error) {
	return s.ask(call.Context, s.producers[call.Arg(0)], call.Verb, append([]string{call.Arg(0)}, args...)...)
}

// newRecords makes a record for each shape in a list that is separated by commas.
func (s *session) newRecords(shapes string, size int) []string {
	var words []string
	for shape := range strings.SplitSeq(shapes, ",") {
		r := newRecord(s.records, shape, size)
		s.records++
		s.unflushed = append(s.unflushed, r)
		words = append(words, r.String())
	}
	return words
}

// send is "send PRODUCER SHAPES size=BYTES". A producer must be flushed before another one sends.
func (s *session) send(call harness.Call) ([]string, error) {
	return s.askProducer(call, append([]string{s.topic}, s.newRecords(call.Arg(1), call.Int("size", 100))...)...)
}

// flush is "flush PRODUCER". It shows the outcome of each send.
func (s *session) flush(call harness.Call) ([]string, error) {
	outcomes, err := s.askProducer(call)
	if err != nil {
		return nil, err
	}
	return s.awaitVisible(call, outcomes)
}

// awaitVisible waits until the acknowledged records can be read, which takes a moment unless acks is all.
func (s *session) awaitVisible(call harness.Call, outcomes []string) ([]string, error) {
	for i, r := range s.unflushed[:min(len(outcomes), len(s.unflushed))] {
		if !strings.HasPrefix(outcomes[i], "error") && int(r.partition) < len(s.ends) {
			s.ends[r.partition]++
		}
	}
	s.unflushed = nil
	return []string{strings.Join(outcomes, ", ")}, s.awaitEnds(call)
}

func (s *session) awaitEnds(call harness.Call) error {
	return await(call.Context, func() error {
		ends, err := s.offsets(call.Context, s.admin.ListEndOffsets)
		if err != nil {
			return err
		}
		if !reached(ends, s.ends) {
			return fmt.Errorf("the partitions end at %v instead of %v", ends, s.ends)
		}
		s.ends = ends
		return nil
	})
}

// begin is "begin PRODUCER".
func (s *session) begin(call harness.Call) ([]string, error) { return s.askProducer(call) }

// end is "end PRODUCER commit|abort".
func (s *session) end(call harness.Call) ([]string, error) {
	failure, err := s.askProducer(call, call.Arg(1))
	if err != nil || len(failure) > 0 {
		return failure, err
	}
	if err := s.awaitMarkers(call.Context); err != nil {
		return nil, err
	}
	return nil, s.awaitEnds(call)
}

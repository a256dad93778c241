package cursor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/testkit/machinetest"
	"github.com/flotilla-log/flotilla/proto/record"
)

// TestTraces plays the stories in testdata. A range FROM-TO does not include TO, and RANGES has commas between them.
// "retention" shows the first offset that the log must keep.
//
//	put NAME [acked=RANGES] [data=D]   creates a subscription, or seeks
//	ack NAME RANGES
//	properties NAME DATA
//	delete NAME
//	producers DATA                     saves the producers' deduplication state
//	page NAME RANGE acked=RANGES       replaces the page in the span of RANGE, and the acknowledged offsets of that span
//	    [due=MS] [count=N] [except=RANGES]
func TestTraces(t *testing.T) {
	subject := machinetest.Subject[*Machine]{New: NewMachine, Describe: describe,
		Derived: func(m *Machine) any { return []int64{m.Ranges(), m.PagesSize()} }}
	machinetest.Play(t, subject, func(s *machinetest.Story[*Machine]) func(*machinetest.Event) []string {
		return func(e *machinetest.Event) []string {
			if err := s.Apply(Encode(eventOf(e))); err != nil {
				return []string{fmt.Sprint("-> ", err)}
			}
			return nil
		}
	})
}

var kindNames = map[string]Kind{"put": Put, "ack": Acknowledge, "properties": SetProperties, "delete": Delete,
	"producers": SetProducers, "page": SetPages}

func eventOf(e *machinetest.Event) Event {
	out := Event{Kind: machinetest.Choose(e, kindNames, e.Verb)}
	if out.Kind != SetProducers {
		out.Name = e.Next()
	}
	switch out.Kind {
	case Put:
		out.Cursor = Cursor{Acked: setOf(e, e.Option("acked")), Data: []byte(e.Option("data"))}
	case Acknowledge:
		out.Acked = setOf(e, e.Next())
	case SetProperties, SetProducers:
		out.Data = []byte(e.Next())
	case SetPages:
		page := Page{rangeOf(e, e.Next()), e.Number(e.Option("due")), e.Number(e.Option("count")),
			setOf(e, e.Option("except"))}
		out.Cursor = Cursor{Acked: setOf(e, e.Option("acked")), Pages: Pages{page}}
	}
	return out
}

func rangeOf(e *machinetest.Event, word string) Range {
	from, to := e.Pair(word, "-")
	return Range{record.Offset(from), record.Offset(to)}
}

func setOf(e *machinetest.Event, word string) (s Set) {
	for part := range strings.SplitSeq(word, ",") {
		s.Add(rangeOf(e, part))
	}
	return s
}

func describeSet(s Set) string {
	if len(s) == 0 {
		return "nothing"
	}
	var ranges []string
	for _, r := range s {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.From, r.To))
	}
	return strings.Join(ranges, ",")
}

func describe(m *Machine) map[string]string {
	out := map[string]string{}
	for name, c := range m.Cursors() {
		line := "acked " + describeSet(c.Acked)
		if len(c.Data) > 0 {
			line += ", properties " + string(c.Data)
		}
		out["cursor "+name] = line
		for _, p := range c.Pages {
			line := fmt.Sprintf("offsets %d-%d, count %d, due from %d", p.From, p.To, p.Count, p.DueMs)
			if len(p.Except) > 0 {
				line += ", except " + describeSet(p.Except)
			}
			out[fmt.Sprintf("page of %s in span %d", name, p.From/pageOffsets)] = line
		}
	}
	if data := m.Producers(); len(data) > 0 {
		out["producers"] = string(data)
	}
	if first, held := m.Held(); held {
		out["retention"] = fmt.Sprint("stops at ", first)
	}
	return out
}

package readersmodule

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

func TestSurveyKeepsTheLargestSums(t *testing.T) {
	const total = readers.ListMax + 500
	found := newFindings()
	for range 2 {
		a := answer{Topics: []outcome{{Topic: "t", Readers: total}}}
		for i := range total {
			a.Measures = append(a.Measures, measure{ref: ref{Topic: "t", Name: fmt.Sprint(i)}, Backlog: int64(i)})
		}
		a.Measures = keepLargest(a.Measures)
		found.add(&a)
	}
	refs, omitted := found.largest()
	has := func(i int) bool { return slices.Contains(refs, ref{Topic: "t", Name: fmt.Sprint(i)}) }
	if len(refs) != readers.ListMax || omitted != 500 || !has(500) || has(499) {
		t.Errorf("%d readers and %d omitted; 500 is kept: %t, 499: %t", len(refs), omitted, has(500), has(499))
	}
	if got := found.measures[ref{Topic: "t", Name: "700"}].Backlog; got != 1400 {
		t.Errorf("the sum of two leaders is %d", got)
	}
}

func TestOneUnknownAgeMakesTheSumUnknown(t *testing.T) {
	var sum measure
	for _, age := range []int64{5, readers.Unknown, 9} {
		sum.add(&measure{Backlog: 1, AgeMs: age})
	}
	if sum.Backlog != 3 || sum.AgeMs != readers.Unknown {
		t.Errorf("the sum is %+v", sum)
	}
}

func TestSubscriptionsDoNotDisplaceQueues(t *testing.T) {
	list := []measure{{ref: ref{Topic: "dead"}, Backlog: 1}}
	for i := range readers.ListMax {
		list = append(list, measure{ref: ref{Topic: "t", Name: fmt.Sprint(i)}, Backlog: 1_000_000})
	}
	if kept := keepLargest(list); len(kept) != readers.ListMax || kept[0].Topic != "dead" {
		t.Errorf("%d readers are kept, first %v", len(kept), kept[0].ref)
	}
}

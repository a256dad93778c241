package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/proto/record"
)

var fleet = Terms{Topic: "fleet"}

func publishedRecord(topic string, qos byte) record.Record {
	r := (&Message{Topic: topic, QoS: qos, ClientID: "device"}).Record()
	SetOrigin(&r, fleet.Topic)
	return r
}

func selects(f string, r record.Record) bool {
	terms := fleet.AppendTerms(nil, &r)
	lacks := func(term uint64) bool { return !slices.Contains(terms, term) }
	hasAll := func(clause []uint64) bool { return !slices.ContainsFunc(clause, lacks) }
	return slices.ContainsFunc(fleet.Clauses([]string{f}), hasAll)
}

// paths returns all sequences of up to three levels.
func paths(levels ...string) (all []string) {
	for _, a := range levels {
		all = append(all, a)
		for _, b := range levels {
			all = append(all, a+"/"+b)
			for _, c := range levels {
				all = append(all, a+"/"+b+"/"+c)
			}
		}
	}
	return all
}

func TestClausesSelectWhatFiltersMatch(t *testing.T) {
	for _, above := range []int{0, indexedLevels - 2} {
		prefix := strings.Repeat("x/", above)
		for _, f := range paths("a", "extra", "", "+", "#") {
			for _, name := range paths("a", "extra", "") {
				f, name := prefix+f, prefix+name
				if !filter.Valid(f) || !filter.ValidTopic(name) {
					continue
				}
				matches, selected := filter.Match(f, name), selects(f, publishedRecord(name, 1))
				mayListMore := above > 0 || strings.HasSuffix(f, "+/#")
				if matches && !selected || selected && !matches && !mayListMore {
					t.Errorf("%q and %q: matches is %v, selected is %v", f, name, matches, selected)
				}
			}
		}
	}
}

func TestTermsOfOtherRecords(t *testing.T) {
	copied, routed := publishedRecord("a", 0), publishedRecord("a", 1)
	copied.Value = []byte("changed")
	routed.Headers = append(routed.Headers, ExtraTopicsHeader([]string{"b"}))
	for name, c := range map[string]struct {
		filter string
		record record.Record
		want   bool
	}{
		"QoS 0":                          {"a", publishedRecord("a", 0), false},
		"QoS 2":                          {"a", publishedRecord("a", 2), true},
		"a copy has QoS 1":               {"a", copied, true},
		"a copy under the topic's name":  {"fleet", copied, true},
		"another protocol":               {"a", record.Record{Key: []byte("a")}, true},
		"no key":                         {"fleet/#", record.Record{}, true},
		"no key and another filter":      {"a", record.Record{}, false},
		"a message keeps its topic name": {"fleet", publishedRecord("a", 1), false},
		"an extra topic":                 {"b", routed, true},
	} {
		if got := selects(c.filter, c.record); got != c.want {
			t.Errorf("%s: selected is %v", name, got)
		}
	}
}

// With other terms, the indexes on the disks would hide messages.
func TestTermsNeverChange(t *testing.T) {
	r := record.Record{Key: []byte("a/b"), Headers: []record.HeaderField{ExtraTopicsHeader([]string{"c"})}}
	const want = "[d08f02860e036b7f 8acadf707a8b0d8c d24ec4f1a98c6e5b 828712809a185aae 167ca45a9a3e1bb0 " +
		"3a3ce5b29d41df0a]"
	if got := fmt.Sprintf("%x", fleet.AppendTerms(nil, &r)); got != want {
		t.Errorf("got %s", got)
	}
}

package search

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestMatcher(t *testing.T) {
	r := &record.Record{Value: []byte(`{"to":{"shop.Address":{"city":{"string":"Oslo"}}},"who":{"string":"ada"},` +
		`"map":{"string":"x"},"note":null}`)}
	plain := []byte(`{"to":{"city":"Oslo"},"who":"ada","map":{"string":"x"},"note":null}`)
	for texts, want := range map[string]struct{ matches, warns bool }{
		".who=ada": {true, false}, ".who.string=ada": {true, false}, `.who={"string":"ada"}`: {true, false},
		".to.city=Oslo": {true, false}, ".to.city=null": {}, ".who=bob": {}, ".map=x": {}, "absent": {},
		".note=null": {true, false}, ".note=x": {}, ".whom=ada": {false, true}, ".whom=null": {true, true},
		"absent .who=ada": {}, "absent .whom=ada": {false, true},
	} {
		var filters []Filter
		for text := range strings.FieldsSeq(texts) {
			f, err := Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			filters = append(filters, f)
		}
		m := NewMatcher(filters...)
		if len(m.Warnings()) > 0 {
			t.Errorf("%s warns before the first record", texts)
		}
		matches := m.Match(r, plain)
		m.Match(&record.Record{}, nil)
		if matches != want.matches || len(m.Warnings()) > 0 != want.warns {
			t.Errorf("%s: %t with %q, want %+v", texts, matches, m.Warnings(), want)
		}
	}
}

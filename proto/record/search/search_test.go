package search

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestFilters(t *testing.T) {
	r := &record.Record{
		Key:     []byte("ada-7"),
		Value:   []byte(`{"customer":{"name":"ada"},"items":[{"price":9.50},{"price":10}],"paid":true,"note":null}`),
		Headers: []record.HeaderField{{Key: "trace", Value: []byte("abc")}},
	}
	for filter, want := range map[string]bool{
		"": true, "ada": true, "abc": true, "trace": true, "grace": false, "key:ada": true, "key:price": false,
		"value:price": true, "value:ada-7": false,
		"header:trace": true, "header:trace=ab": true, "header:trace=x": false, "header:price": false,
		".customer.name=ada": true, "$.customer.name=ada": true, ".customer.name=ad": false, ".items[1].price=10": true,
		".items[0].price=9.50": true,
		".items[2].price=10":   false, ".items[x]=1": false, ".paid=true": true, ".note=null": true,
		".customer.name.more=ada": false, ".paid": false, " key:ada ": true,
	} {
		f, err := Parse(filter)
		if got := f.Match(r); err != nil || got != want {
			t.Errorf("%q: %t, %v", filter, got, err)
		}
	}
}

func TestLongFilterIsRefused(t *testing.T) {
	if _, err := Parse(strings.Repeat("x", FilterBytesMax)); err != nil {
		t.Error(err)
	}
	if _, err := Parse(strings.Repeat("x", FilterBytesMax+1)); err == nil {
		t.Error("a filter beyond the limit was accepted")
	}
}

func FuzzFilter(f *testing.F) {
	for _, filter := range []string{"ada", "key:a", "value:", "header:h=1", ".a[0].b=1", "$.=null", ".a[-1]=x"} {
		f.Add(filter, []byte(`{"a":[{"b":1}]}`))
	}
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		filter, err := Parse(text)
		if (err != nil) != (len(text) > FilterBytesMax) {
			t.Fatalf("a filter of %d bytes: %v", len(text), err)
		}
		filter.Match(&record.Record{Key: data, Value: data, Headers: []record.HeaderField{{Key: "h", Value: data}}})
		byValue, err := Parse("value:" + text)
		if err == nil && !byValue.Match(&record.Record{Value: []byte(string(data) + text)}) {
			t.Fatalf("%q is not found in a value that ends with it", text)
		}
	})
}

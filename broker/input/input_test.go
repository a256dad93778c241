package input_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestSettings(t *testing.T) {
	got, err := input.Settings([]string{"retention.ms=3d", "retention.bytes=-1", "segment.bytes=1MiB", "flush=os",
		"scrub.bytes.per.second=2MB/s", "tag.wait.ms=7d", "segment.ms="})
	want := map[string]string{"retention.ms": "259200000", "retention.bytes": "-1", "segment.bytes": "1048576",
		"flush": "os", "scrub.bytes.per.second": "2000000", "tag.wait.ms": "7d", "segment.ms": ""}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, pairs := range []string{"flush", "=1", "a=1 a=", "retention.ms=1us", "retention.ms=-1ms", "segment.bytes=x"} {
		if got, err := input.Settings(strings.Fields(pairs)); err == nil {
			t.Errorf("%s gives %v", pairs, got)
		}
	}
}

// Settings goes by the name of a key, so the names must agree with the types.
func TestOnlyIntegerSettingsHaveUnits(t *testing.T) {
	var keys []string
	for _, s := range metadata.DescribeSettings(nil) {
		keys = append(keys, s.Key)
	}
	for _, s := range metadata.BrokerSettings {
		keys = append(keys, s.Key)
	}
	for _, s := range metadata.GroupSettings {
		keys = append(keys, s.Key)
	}
	for _, key := range keys {
		hasUnit := slices.ContainsFunc([]string{".ms", ".bytes", ".bytes.per.second", ".throttled.rate"},
			func(suffix string) bool { return strings.HasSuffix(key, suffix) })
		got, err := input.Settings([]string{key + "=1m"}) // a minute, or a megabyte
		if converted := got[key] != "1m"; err != nil || converted != (hasUnit && metadata.IsIntegerSetting(key)) {
			t.Errorf("%s=1m gives %q, %v", key, got[key], err)
		}
	}
}

// FuzzInput checks that whatever is accepted reads the same in its plain form.
func FuzzInput(f *testing.F) {
	for _, text := range []string{"retention.ms=3d", "a.bytes=1.5GB", "a.proto=:.eu:a:2", "a=b:latest", "1, 2", "-1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		settings, _ := input.Settings([]string{text})
		for key, value := range settings {
			if again, err := input.Settings([]string{key + "=" + value}); err != nil || again[key] != value {
				t.Errorf("%q gives %q, and then %q, %v", text, value, again, err)
			}
		}
		if ref, err := input.SchemaReference(text); err == nil && ref.Version != -1 {
			again, err := input.SchemaReference(fmt.Sprintf("%s=%s:%d", ref.Name, ref.Subject, ref.Version))
			if err != nil || again != ref {
				t.Errorf("%q gives %v, and then %v, %v", text, ref, again, err)
			}
		}
		if ids, err := input.BrokerIDs(text); err == nil && slices.Min(ids) < 0 {
			t.Errorf("%q gives %v", text, ids)
		}
	})
}

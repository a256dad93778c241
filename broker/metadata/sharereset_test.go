package metadata

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestShareResetAge(t *testing.T) {
	const invalid = -1
	for duration, want := range map[string]int64{
		"PT1H": 3_600_000, "P2DT3H4M5.5S": 183_845_500, "pt0s": 0, "PT1,5S": 1500, "-PT-1M": 60_000, "PT1M-1S": 59_000,
		"P999999999999D": 1 << 62,
		"":               invalid, "P": invalid, "PT": invalid, "P1DT": invalid, "P1M": invalid, "1h": invalid,
		"-PT1H": invalid, "PT-1H": invalid, "P999999999999999D": invalid,
	} {
		if got, ok := ShareResetAge(byDuration + duration); ok != (want != invalid) || ok && got != want {
			t.Errorf("%q: %d, %v; want %d", duration, got, ok, want)
		}
	}
}

// An older broker would ignore these values, and a share group would begin at the end of its partitions.
func TestShareSettingsWaitForTheirLevel(t *testing.T) {
	for key, value := range map[string]string{
		ShareReset: " by_duration:PT1H", "group." + ShareReset: "by_duration:PT1H", ShareLocks: "100",
		"group." + ShareSession: "50000",
	} {
		set := map[string]string{key: value}
		if _, err := StoredSettings(set, feature.ShareSettings-1); api.CodeOf(err) != api.CodeInvalidConfig {
			t.Errorf("%s before the level: %v", key, err)
		}
		if _, err := StoredSettings(set, feature.ShareSettings); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func FuzzShareResetAge(f *testing.F) {
	f.Add("P2DT3H4M5.5S")
	f.Add("-PT-1M")
	f.Fuzz(func(t *testing.T, duration string) {
		if ms, _ := ShareResetAge(byDuration + duration); ms < 0 {
			t.Errorf("%q is %d ms", duration, ms)
		}
	})
}

package gcs

import (
	"encoding/json"
	"testing"
)

func TestRuleMustExpireAllOldVersions(t *testing.T) {
	for condition, want := range map[string]bool{
		`"daysSinceNoncurrentTime":7`:                            true,
		`"isLive":false,"age":30`:                                true,
		`"daysSinceNoncurrentTime":7,"matchesPrefix":["x","a/"]`: true,
		`"daysSinceNoncurrentTime":7,"matchesPrefix":["a/b/c"]`:  false,
		`"daysSinceNoncurrentTime":7,"matchesSuffix":[".log"]`:   false,
		`"isLive":false,"numNewerVersions":2`:                    false,
		`"isLive":true,"age":30`:                                 false,
	} {
		var r lifecycleRule
		if err := json.Unmarshal([]byte(`{"action":{"type":"Delete"},"condition":{`+condition+`}}`), &r); err != nil {
			t.Fatal(err)
		}
		if got := r.expiresVersions("a/b/"); got != want {
			t.Errorf("%s: got %v", condition, got)
		}
	}
}

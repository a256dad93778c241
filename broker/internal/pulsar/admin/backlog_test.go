package admin

import (
	"encoding/json"
	"testing"
)

func TestSizeOfBacklogQuota(t *testing.T) {
	for quota, want := range map[string]int64{
		`{"limit":5}`: 5, `{"limitSize":7,"limit":5}`: 7, `{"limitSize":0}`: 0, `{"limitTime":9}`: -1,
	} {
		var p Policies
		err := json.Unmarshal([]byte(`{"backlog_quota_map":{"destination_storage":`+quota+`}}`), &p)
		if got := p.Quotas[QuotaBySize].Bytes; err != nil || got != want {
			t.Errorf("%s: got %d, %v; want %d", quota, got, err, want)
		}
	}
}

package tenantstore_test

import (
	"encoding/json"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A command and a snapshot as feature level 9 stores them. Later releases must read both.
const (
	storedCommand = `{"key":"acme.abcdefghamcs","admin":"alice","created_ms":7,"limits":{"partitions":1},
		"initial":{"stored_bytes":2,"connections":3,"produce_bytes_per_second":4,"fetch_bytes_per_second":5}}`
	storedState = `{"tenants":{"acme":{"name":"acme","key":"acme.abcdefghamcs","created_ms":7,"admins":["alice"],
		"limits":{"partitions":1,"stored_bytes":2,"connections":3,"produce_bytes_per_second":4,"fetch_bytes_per_second":5}}}}`
)

func TestStoredFormat(t *testing.T) {
	var cmd metadata.CreateTenant
	var read metadata.State
	ok(t, json.Unmarshal([]byte(storedCommand), &cmd))
	ok(t, json.Unmarshal([]byte(storedState), &read))
	if _, _, err := metadata.Apply(&metadata.State{Level: feature.Tenants - 1}, 1, &cmd); err == nil {
		t.Error("a tenant was created below its feature level")
	}
	applied, _, err := metadata.Apply(&metadata.State{Level: feature.Tenants}, 1, &cmd)
	ok(t, err)
	want := &tenancy.Tenant{Name: "acme", Key: "acme.abcdefghamcs", CreatedMs: 7, Admins: []string{"alice"},
		Limits: tenancy.Limits{Partitions: 1, StoredBytes: 2, Connections: 3, ProduceBytesPerSecond: 4,
			FetchBytesPerSecond: 5}}
	equal(t, applied.Tenant(want.Key), want)
	equal(t, read.Tenant(want.Key), want)
}

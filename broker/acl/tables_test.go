package acl

import (
	"context"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// creating also takes new topics.
type creating struct{ settings }

func (creating) CreateTopic(context.Context, api.CreateTopicRequest) (d api.TopicDescription, err error) {
	return d, nil
}

// A table copies a topic's records and its schema to a store, and can be dropped with the topic.
func TestTableSettingsNeedPermissions(t *testing.T) {
	allow := func(op api.Operation, kind api.ResourceType, name string) api.ACL {
		return api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: ada.String(), Host: "*",
			Operation: op, Permission: api.Allow}
	}
	base := []api.ACL{allow(api.OpCreate, api.ResourceTopic, "*"), allow(api.OpAlterConfigs, api.ResourceTopic, "*")}
	read, remove := allow(api.OpRead, api.ResourceTopic, "orders"), allow(api.OpDelete, api.ResourceTopic, "orders")
	subject := allow(api.OpRead, api.ResourceSubject, "secret")
	for _, c := range []struct {
		key, value string
		needs      []api.ACL
	}{
		{"iceberg.mode", "off", nil},
		{"iceberg.mode", "raw", []api.ACL{read}},
		{"iceberg.mode", "schema", []api.ACL{read}},
		{"iceberg.mode", " latest ", []api.ACL{read}},
		{"iceberg.partition.by", "salary", []api.ACL{read}},
		{"iceberg.subject", "", nil},
		{"iceberg.subject", "secret", []api.ACL{read, subject}},
		{"iceberg.subject", ":.:secret", []api.ACL{read, subject}},
		{"iceberg.subject", " secret ", []api.ACL{read, subject}},
		{"iceberg.delete.with.topic", "false", nil},
		{"iceberg.delete.with.topic", "TRUE", []api.ACL{remove}},
		{"iceberg.commit.ms", "100", nil},
	} {
		set := map[string]string{c.key: c.value}
		for lacking := range len(c.needs) + 1 { // the last round lacks nothing
			given := slices.Concat(base, c.needs[:lacking], c.needs[min(lacking+1, len(c.needs)):])
			rules := NewRules(given, nil)
			g := Guard(api.Open(creating{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
			_, created := g.CreateTopic(t.Context(), api.CreateTopicRequest{Name: "orders", Settings: set})
			_, altered := g.AlterTopic(t.Context(), api.AlterTopicRequest{Name: "orders", Set: set})
			for _, err := range []error{created, altered} {
				if refused := lacking < len(c.needs); refused != (err != nil) || refused != ops.IsRefusal(err) {
					t.Errorf("%v with %v: %v", set, given, err)
				}
			}
		}
	}
}

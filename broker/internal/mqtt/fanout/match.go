package fanout

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// matchRecord calls visit once for each subscription that matches a record's name, or one of its extra topics.
func matchRecord[T comparable](tree *filter.Tree[T], from *rules.Source, r *record.Record, name string, visit func(T)) {
	extra := mqtt.ExtraTopics(r, tenancy.Local(from.Topic))
	if extra == nil {
		tree.Match(name, visit)
		return
	}
	seen := map[T]bool{}
	once := func(sub T) {
		if !seen[sub] {
			seen[sub] = true
			visit(sub)
		}
	}
	tree.Match(name, once)
	for _, other := range extra {
		if from.Serves(other) {
			tree.Match(string(other), once)
		}
	}
}

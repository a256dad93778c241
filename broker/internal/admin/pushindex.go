package admin

import (
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// pushIndex finds the groups with a push endpoint without visiting the others.
type pushIndex struct {
	mu    sync.Mutex
	state *metadata.State
	names map[string]bool
}

// in returns their names in order.
func (x *pushIndex) in(s *metadata.State) []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.names == nil {
		x.names = map[string]bool{}
	}
	for name := range s.ChangedGroups(x.state) {
		if delete(x.names, name); catalog.Endpoint(s.Group(name)) != "" {
			x.names[name] = true
		}
	}
	x.state = s
	return slices.Sorted(maps.Keys(x.names))
}

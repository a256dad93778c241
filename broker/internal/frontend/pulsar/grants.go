package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

var errRevoked = refuse(wire.AuthorizationError, "the permission was revoked")

// grant is the permission by which a producer or consumer is attached. Each send and delivery is authorized anyway, but
// an idle client would keep its exclusive access, its keys and its unacknowledged messages.
type grant struct {
	target    *target
	operation api.Operation
	group     string // of a durable subscription
	stop      context.CancelCauseFunc
}

func (g *grant) check() {
	may := func(t api.ResourceType, name string) bool {
		return g.target.broker.AuthorizedOperations(t, name)&(1<<g.operation) != 0
	}
	if !may(api.ResourceTopic, g.target.Topic.Topic) || g.group != "" && !may(api.ResourceGroup, g.group) {
		g.stop(errRevoked)
	}
}

// enforce stops the holder of a grant when it loses the permission, until release is called.
func (s *listener) enforce(g *grant) (release func()) {
	s.grants.Store(g, nil)
	g.check()
	return func() { s.grants.Delete(g) }
}

func (s *listener) metadataChanged(topics []string, permissions bool) {
	s.watchers.notify(topics, permissions)
	if permissions {
		for g := range s.grants.Range {
			g.(*grant).check()
		}
	}
}

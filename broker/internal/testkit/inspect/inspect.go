// Package inspect gives the end-to-end tests the parts of a broker without adding them to its public API.
package inspect

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/wallclock"
)

// Parts are those of one started broker.
type Parts struct {
	Route       *route.Router
	Clock       *wallclock.Clock
	View        func() controller.View
	Incarnation string
	Access      func(frontEnd string) api.Access
	Catalog     catalog.Source
	Backups     *backup.Engine
	Modules     *module.Set
	Schemas     *store.Registry
}

// OfBroker returns the parts that package broker knows. That package sets it.
var OfBroker func(api.Broker) Parts

// Of returns the parts of a *broker.Broker.
func Of(b api.Broker) Parts {
	parts := OfBroker(b)
	parts.Schemas, _ = ops.Find[*store.Registry](b)
	return parts
}

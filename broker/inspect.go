package broker

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

func init() {
	inspect.OfBroker = func(of api.Broker) inspect.Parts {
		b := of.(*Broker)
		return inspect.Parts{Route: b.route, Clock: b.clock, View: b.view, Incarnation: b.identity.Incarnation(),
			Access: b.access, Catalog: b.currentCatalog, Backups: b.backups, Modules: b.modules}
	}
}

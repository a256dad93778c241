package broker

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/module"
)

// AddModule adds a line to the list of modules until a test ends. The test must not be parallel.
func AddModule(t *testing.T, newModule func() module.Module) {
	listed := newModules
	newModules = func(b *Broker) []module.Module { return append(listed(b), newModule()) }
	t.Cleanup(func() { newModules = listed })
}

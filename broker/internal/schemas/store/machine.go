package store

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/replicated"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Limits of the state. Apply enforces them, so changing one needs a feature level.
const (
	maxDefaultBytes = 32 << 20 // of the default tenant
	maxTenantBytes  = 8 << 20  // of each other tenant
	maxTenantsBytes = 96 << 20 // of all other tenants
	maxIDs          = 100_000  // of each tenant, including those of removed schemas
	maxContexts     = 1000     // of each tenant, besides the default one, including those whose subjects were removed
	maxReceiptBytes = 512 << 10
)

var errStale = api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry changed during the request: try again")

type state struct {
	revision     uint64 // counts the commands that took effect
	spaces       map[tenancy.Key]*space
	receipts     []receipt // the oldest first
	receiptBytes int
}

func newState() *state { return &state{spaces: map[tenancy.Key]*space{}} }

func (s *state) space(tenant tenancy.Key) *space {
	if sp := s.spaces[tenant]; sp != nil {
		return sp
	}
	return newSpace()
}

func (s *state) remember(r receipt) {
	s.receipts, s.receiptBytes = append(s.receipts, r), s.receiptBytes+r.bytes()
	for s.receiptBytes > maxReceiptBytes {
		s.receipts, s.receiptBytes = s.receipts[1:], s.receiptBytes-s.receipts[0].bytes()
	}
}

func (s *state) checkRoom(tenant tenancy.Key, c *change) error {
	sp := s.space(tenant)
	bytes, ids, contexts := c.growth(sp)
	limit, shared := maxDefaultBytes, 0
	if tenant != tenancy.Default {
		limit, shared = maxTenantBytes, bytes
		for k, other := range s.spaces {
			if k != tenancy.Default {
				shared += other.bytes
			}
		}
	}
	switch {
	case sp.idCount+ids > maxIDs:
		return schemas.NotPermitted.Errorf("the schema registry has reached its limit of %d IDs", maxIDs)
	case len(sp.sequences)-1+contexts > maxContexts:
		return schemas.NotPermitted.Errorf("the schema registry has reached its limit of %d contexts", maxContexts)
	case sp.bytes+bytes > limit:
		return schemas.NotPermitted.Errorf("the schema registry is full (%d MiB): delete versions permanently", limit>>20)
	case shared > maxTenantsBytes:
		return schemas.NotPermitted.Errorf("the schema registry is full (%d MiB for all tenants)", maxTenantsBytes>>20)
	}
	return nil
}

func (s *state) step(c command) error {
	sp := s.space(c.tenant)
	switch {
	case c.drop:
		s.revision++
		delete(s.spaces, c.tenant)
		return nil
	case c.base != sp.revision:
		return errStale
	case !sp.admits(c.change):
		return api.Errorf(api.CodeInternal, "the schema registry refused an inconsistent command")
	}
	if err := s.checkRoom(c.tenant, c.change); err != nil {
		return err
	}
	s.revision++
	sp.apply(c.change)
	sp.revision, s.spaces[c.tenant] = s.revision, sp
	s.remember(c.receipt)
	return nil
}

var machineDefinition = &replicated.Definition[state, command]{
	Name:   "the schema registry",
	New:    newState,
	Parse:  parseCommand,
	Step:   func(s *state, c command) any { return s.step(c) },
	Encode: (*state).encode,
	Decode: parseState,
}

// machine is the registry's replicated state machine. Its Apply returns an error or nil. It never parses a schema, so
// replicas with different libraries agree.
type machine = replicated.Machine[state, command]

func newMachine() *machine { return replicated.New(machineDefinition, nil) }

package catalog

import (
	"cmp"
	"time"
)

// Traits are the effects that objects have on queues and subscriptions. The core reads traits, and so needs to know no
// protocol's kinds.
type Traits struct {
	// FIFO makes the keys of an ordered queue take turns, and forbids adding partitions.
	FIFO bool
	// DeadOnReceive keeps a message in its queue after its last delivery, until the next receive.
	DeadOnReceive bool
	// Fair makes the keys of a queue without an order or priorities share the workers.
	Fair bool
	// DropAfter is the age at which a queue drops messages without dead letters. 0: never.
	DropAfter time.Duration
	// Detached stops deliveries to a subscription. Deleting also makes receivers treat it as deleted.
	Detached, Deleting bool
	// SavedUntil, unless it is zero, makes a subscription a saved position that expires at that time.
	SavedUntil time.Time
	// IdleTTL is how long after LastActive a subscription is deleted. 0: never.
	IdleTTL    time.Duration
	LastActive time.Time
}

// Traits combines the traits of an owner's objects. The first object that sets a trait wins.
func (c Catalog) Traits(owner Owner) (t Traits) {
	for _, o := range c.Of(owner) {
		t = Traits{
			FIFO:       t.FIFO || o.traits.FIFO,
			Fair:       t.Fair || o.traits.Fair,
			DropAfter:  cmp.Or(t.DropAfter, o.traits.DropAfter),
			Detached:   t.Detached || o.traits.Detached,
			Deleting:   t.Deleting || o.traits.Deleting,
			SavedUntil: cmp.Or(t.SavedUntil, o.traits.SavedUntil),
			IdleTTL:    cmp.Or(t.IdleTTL, o.traits.IdleTTL),
			LastActive: cmp.Or(t.LastActive, o.traits.LastActive),

			DeadOnReceive: t.DeadOnReceive || o.traits.DeadOnReceive,
		}
	}
	return t
}

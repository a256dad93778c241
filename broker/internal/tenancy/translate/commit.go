package translate

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// unwrapSettlers gives the broker its own settlers back. The messages of a transaction were translated by Publish.
func unwrapSettlers(c *mq.Commit) {
	c.Acks = slices.Clone(c.Acks)
	for i := range c.Acks {
		switch s := c.Acks[i].Settler.(type) {
		case settler:
			c.Acks[i].Settler = s.next
		case consumer:
			c.Acks[i].Settler = s.next
		}
	}
}

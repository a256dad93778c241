package jms

import (
	"cmp"
	"crypto/rand"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// temporariesMax is the limit on the temporary destinations of a connection.
const temporariesMax = 10_000

// CreateTemporary creates a destination that ends with the connection. An empty name asks for a generated one.
func (c *Conn) CreateTemporary(kind Kind, name string) (Destination, error) {
	d := Destination{Kind: kind, Name: strings.Clone(name)}
	if name == "" {
		d.Name = rand.Text()
	}
	switch _, exists := c.temporaries[d]; {
	case exists:
		return d, nil
	case !d.temporary() || d.check() != nil:
		return d, cmp.Or(d.check(), Errorf(InvalidDestination, "%s is not a temporary destination", d))
	case len(c.temporaries) >= temporariesMax:
		return d, Errorf(LimitExceeded, "a connection may have %d temporary destinations", temporariesMax)
	}
	arguments := markerArguments()
	if kind == TempQueue {
		arguments = queueArguments()
	}
	_, queue := d.route()
	if err := c.claim(queue, arguments); mq.RefusalOf(err) == mq.Locked {
		return d, Errorf(InUse, "%s belongs to another connection", d)
	} else if err != nil {
		return d, err
	}
	c.temporaries[d] = struct{}{}
	return d, nil
}

// checkOwn refuses a temporary destination of another connection.
func (c *Conn) checkOwn(d Destination) error {
	if _, own := c.temporaries[d]; own || !d.temporary() {
		return nil
	}
	return cmp.Or(c.Prepare(d), Errorf(InvalidDestination, "%s belongs to another connection", d))
}

// Gone reports whether a temporary destination does not exist.
func (c *Conn) Gone(d Destination) bool {
	_, queue := d.route()
	_, err := c.find(queue)
	return mq.RefusalOf(err) == mq.NotFound
}

// DeleteDestination deletes a queue or a temporary destination that has no consumers. Deleting a missing one succeeds.
func (c *Conn) DeleteDestination(d Destination) error {
	if err := d.check(); err != nil || d.Kind == Topic || d.Kind == Exchange {
		return err
	}
	if err := c.checkOwn(d); CodeOf(err) == NotFound {
		return nil
	} else if err != nil {
		return err
	}
	for k := range c.consumers {
		if k.Destination == d {
			return Errorf(InUse, "%s has a consumer", d)
		}
	}
	_, queue := d.route()
	err := c.deleteUnused(nil, queue, d.String())
	if err == nil {
		delete(c.temporaries, d)
	}
	return err
}

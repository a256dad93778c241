package openwire

import (
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// The Java client refuses to send to a temporary destination of which no advisory has told it. The broker announces a
// destination before each message that names it in JMSReplyTo, which works across brokers and protocols. It also
// announces those that the same user has created at this broker, for programs that share them among connections.

const (
	advisoryTopics = "ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic"
	// announcedMax limits the destinations that a client has to remember.
	announcedMax = 20_000
	// Every sweepInterval, up to sweepMax of the announced destinations are checked for deletion.
	sweepInterval, sweepMax = 5 * time.Second, 500
)

type ownedTemporary struct {
	owner *conn
	jms.Destination
}

type advisories struct {
	consumer  codec.ID                      // only the reader changes it
	announced map[jms.Destination]time.Time // when each was last named; nil without a consumer
	sweep     *time.Timer                   // nil while no sweep is due
}

// watchesTemporaries recognises the consumer that the library opens for itself.
func watchesTemporaries(info *codec.ConsumerInfo) bool {
	return info.ID.Session == -1 && strings.ReplaceAll(info.Destination.Name, "topic://", "") == advisoryTopics
}

func (c *conn) startAdvisories(consumer codec.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advisories.consumer, c.advisories.announced = consumer, map[jms.Destination]time.Time{}
	c.socket.watchers.Store(c, c.User())
	for key, user := range c.socket.temporaries.Range {
		if t := key.(ownedTemporary); user == c.User() && t.owner != c {
			c.announce(t.Destination)
		}
	}
}

func (c *conn) stopAdvisories() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.socket.watchers.Delete(c)
	if c.advisories.sweep != nil {
		c.advisories.sweep.Stop()
	}
	c.advisories = advisories{}
}

// publishTemporary tells the user's other connections that this one has created or deleted d.
func (c *conn) publishTemporary(d jms.Destination, deleted bool) {
	tell := (*conn).announce
	if deleted {
		tell = (*conn).retract
		delete(c.temporaries, d)
		c.socket.temporaries.Delete(ownedTemporary{c, d})
	} else {
		c.temporaries[d] = struct{}{}
		c.socket.temporaries.Store(ownedTemporary{c, d}, c.User())
	}
	for key, user := range c.socket.watchers.Range {
		if other := key.(*conn); user == c.User() && other != c {
			other.locked(func() { tell(other, d) })
		}
	}
}

// announce needs mu, as do retract, advise and scheduleSweep.
func (c *conn) announce(d jms.Destination) {
	announced := c.advisories.announced
	if announced == nil || !temporary(d) || len(d.Name) > mq.MaxName {
		return
	}
	if _, known := announced[d]; !known {
		for other := range announced {
			if len(announced) < announcedMax {
				break
			}
			c.retract(other)
		}
		c.advise(codec.DestinationInfo{Destination: d})
	}
	announced[d] = time.Now()
	c.scheduleSweep()
}

func (c *conn) retract(d jms.Destination) {
	if _, known := c.advisories.announced[d]; known {
		delete(c.advisories.announced, d)
		c.advise(codec.DestinationInfo{Destination: d, Remove: true})
	}
}

func (c *conn) advise(info codec.DestinationInfo) {
	topic := jms.Destination{Kind: jms.Topic, Name: "ActiveMQ.Advisory.TempQueue"}
	if info.Destination.Kind == jms.TempTopic {
		topic.Name = "ActiveMQ.Advisory.TempTopic"
	}
	c.write(&codec.MessageDispatch{Consumer: c.advisories.consumer, Destination: topic, Message: codec.Message{
		Kind: codec.PlainMessage, Producer: c.alias, ID: c.aliasID(""), Destination: topic, Type: "Advisory",
		Advisory: info,
	}})
}

func (c *conn) scheduleSweep() {
	if a := &c.advisories; a.sweep == nil && len(a.announced) > 0 {
		a.sweep = time.AfterFunc(sweepInterval, func() { c.Later(c.sweep) })
	}
}

// sweep retracts destinations that no longer exist. It stops early if lookups are slow, because commands wait for it.
func (c *conn) sweep() error {
	var due []jms.Destination
	began := time.Now()
	c.locked(func() {
		for d, named := range c.advisories.announced {
			if len(due) < sweepMax && began.Sub(named) >= sweepInterval {
				due = append(due, d)
			}
		}
		c.advisories.sweep = nil
		c.scheduleSweep()
	})
	for _, d := range due {
		if time.Since(began) < sweepInterval/100 && jms.CodeOf(c.Prepare(d)) == jms.NotFound {
			c.locked(func() {
				if c.advisories.announced[d].Before(began) {
					c.retract(d)
				}
			})
		}
	}
	return nil
}

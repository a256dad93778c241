package openwire

import (
	"maps"
	"slices"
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
	// Up to missingMax deleted destinations are announced again if they return within returnWait, as after a failover.
	missingMax, returnWait = 1000, time.Minute
)

type ownedTemporary struct {
	owner *conn
	jms.Destination
}

type advisories struct {
	consumer codec.ID // only the reader changes it
	// announced is nil without a consumer. Its value is true if a message has named the destination. The owner may then
	// be at another broker, so this connection has to notice the deletion.
	announced map[jms.Destination]bool
	unchecked []jms.Destination             // those that messages have named since the reader has last looked
	missing   map[jms.Destination]time.Time // since when each has been gone, of those that messages have named
}

// watchesTemporaries recognises the consumer that the library opens for itself.
func watchesTemporaries(info *codec.ConsumerInfo) bool {
	return info.ID.Session == -1 && strings.ReplaceAll(info.Destination.Name, "topic://", "") == advisoryTopics
}

func (c *conn) startAdvisories(consumer codec.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advisories.consumer, c.advisories.announced = consumer, map[jms.Destination]bool{}
	c.advisories.missing = map[jms.Destination]time.Time{}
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
	c.advisories = advisories{}
}

// publishTemporary tells the user's other connections that this one has created or deleted d.
func (c *conn) publishTemporary(d jms.Destination, deleted bool) {
	tell := (*conn).announce
	if deleted {
		tell = (*conn).reportGone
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

// announce needs mu, as do announceReplyTo, reportGone, retract and advise.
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
		announced[d] = false
		c.advise(codec.DestinationInfo{Destination: d})
	}
}

func (c *conn) announceReplyTo(d jms.Destination) {
	c.announce(d)
	a := &c.advisories
	if named, known := a.announced[d]; !known || named {
		return
	}
	a.announced[d] = true
	if len(a.unchecked) == 0 {
		c.Later(c.checkNamed)
	}
	if len(a.unchecked) < announcedMax {
		a.unchecked = append(a.unchecked, d)
	}
}

func (c *conn) reportGone(d jms.Destination) {
	if a := &c.advisories; a.announced[d] && len(a.missing) < missingMax {
		a.missing[d] = time.Now()
	}
	c.retract(d)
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

// checkNamed retracts the newly named destinations that are gone already, and watches the others.
func (c *conn) checkNamed() error {
	err := c.Watch(c, c.sweep)
	var named []jms.Destination
	c.locked(func() { named, c.advisories.unchecked = c.advisories.unchecked, nil })
	c.retractGone(named)
	return err
}

// sweep retracts the named destinations that no longer exist, and announces those that have returned.
func (c *conn) sweep() error {
	var all, missing []jms.Destination
	c.locked(func() {
		maps.DeleteFunc(c.advisories.missing, func(_ jms.Destination, at time.Time) bool {
			return time.Since(at) > returnWait
		})
		missing = slices.Collect(maps.Keys(c.advisories.missing))
		for d, named := range c.advisories.announced {
			if named {
				all = append(all, d)
			}
		}
	})
	if len(all)+len(missing) == 0 {
		c.Unwatch(c)
	}
	c.retractGone(all)
	for _, d := range slices.DeleteFunc(missing, c.Gone) {
		c.locked(func() {
			delete(c.advisories.missing, d)
			c.announceReplyTo(d)
		})
	}
	return nil
}

func (c *conn) retractGone(destinations []jms.Destination) {
	for _, d := range destinations {
		if c.Gone(d) {
			c.locked(func() { c.reportGone(d) })
		}
	}
}

package openwire

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func temporary(d jms.Destination) bool { return d.Kind == jms.TempQueue || d.Kind == jms.TempTopic }

// nameable returns d, or no destination if a client could not decode d. Clients parse options after a question mark.
func nameable(d jms.Destination) jms.Destination {
	blank := strings.TrimFunc(d.Name, func(r rune) bool { return r <= ' ' || r == ',' }) == ""
	if blank || d.Kind == jms.Exchange || strings.Contains(d.Name, "?") {
		return jms.Destination{}
	}
	return d
}

func (c *conn) alterDestination(info *codec.DestinationInfo) (err error) {
	d := info.Destination
	switch {
	case info.Remove:
		err = c.DeleteDestination(d)
	case temporary(d) && nameable(d) != d:
		err = jms.Errorf(jms.InvalidDestination, "%.40q is not a valid name", d.Name)
	case temporary(d):
		_, err = c.CreateTemporary(d.Kind, d.Name)
	default:
		err = c.Prepare(d)
	}
	if err == nil && temporary(d) {
		c.publishTemporary(d, info.Remove)
	}
	return err
}

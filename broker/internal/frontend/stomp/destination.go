package stomp

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// prefixes are the forms of a destination. When one is formatted, the first form that fits applies.
var prefixes = []struct {
	text string
	kind jms.Kind
	lead string // begins the name in the model
	own  bool   // the name is local to the connection
}{
	{text: "/queue/", kind: jms.Queue},
	{text: "/topic/", kind: jms.Topic},
	{text: "/temp-queue/", kind: jms.TempQueue, own: true},
	{text: "/temp-topic/", kind: jms.TempTopic, own: true},
	{text: "/remote-temp-queue/", kind: jms.TempQueue},
	{text: "/remote-temp-topic/", kind: jms.TempTopic},
	{text: "/amq/queue/", kind: jms.Exchange, lead: "/"},
	{text: "/reply-queue/", kind: jms.Exchange, lead: "/"},
	{text: "/exchange/", kind: jms.Exchange},
}

// resolve parses a destination, and creates it if it is a temporary one of this connection.
func (c *conn) resolve(text string) (none jms.Destination, _ error) {
	text = jms.WithoutOptions(strings.TrimSpace(text))
	if text == "" {
		return none, invalidf("the header destination is missing")
	}
	if !strings.Contains(text, ",") {
		return c.resolvePart(text)
	}
	var addresses []string
	for part := range strings.SplitSeq(text, ",") {
		d, err := c.resolvePart(strings.TrimSpace(part))
		if err != nil {
			return none, err
		}
		if d.Kind == jms.Exchange {
			return none, invalidf("%.80q cannot be part of a composite destination", part)
		}
		addresses = append(addresses, d.String())
	}
	return jms.ParseDestination(strings.Join(addresses, ","), jms.Queue), nil
}

func (c *conn) resolvePart(text string) (none jms.Destination, _ error) {
	for _, p := range prefixes {
		if name, ok := strings.CutPrefix(text, p.text); ok && name == "" {
			return none, invalidf("the destination %s has no name", text)
		} else if ok && p.own {
			return c.CreateTemporary(p.kind, c.session+name)
		} else if ok {
			return jms.Destination{Kind: p.kind, Name: p.lead + name}, nil
		}
	}
	return jms.ParseDestination(text, jms.Queue), nil
}

func (c *conn) format(d jms.Destination) string {
	for _, p := range prefixes {
		if p.own {
			p.lead = c.session
		}
		if name, ok := strings.CutPrefix(d.Name, p.lead); ok && p.kind == d.Kind {
			return p.text + name
		}
	}
	return ""
}

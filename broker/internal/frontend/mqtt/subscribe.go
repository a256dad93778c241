package mqtt

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// request changes subscriptions, after the connection's earlier messages have been stored.
func (c *conn) request(name string, p *packet.Packet, change func(context.Context, *packet.Packet) error) error {
	for i := range p.Filters {
		p.Filters[i].Text = withShareName(p.Filters[i].Text)
		if err := checkFilter(p.Filters[i]); err != nil {
			return err
		}
	}
	return c.call(name, func(ctx context.Context) error {
		if err := c.await(ctx, c.acks.complete); err != nil {
			return err
		}
		return change(ctx, p)
	})
}

// withShareName replaces the two share names that Mosquitto accepts although the standard does not.
func withShareName(text string) string {
	if rest, ok := strings.CutPrefix(text, "$share//"); ok {
		return "$share/$empty/" + rest
	}
	if rest, ok := strings.CutPrefix(text, "$share/+/"); ok {
		return "$share/$plus/" + rest
	}
	return text
}

func checkFilter(f packet.Filter) error {
	switch share, rest := filter.SplitShared(f.Text); {
	case f.Text == "$share", share != "" && rest == "":
		return packet.ProtocolError.Errorf("the shared subscription %.100q has no topic filter", f.Text)
	case !filter.Valid(f.Text), strings.ContainsFunc(f.Text, disallowed):
		return packet.MalformedPacket.Errorf("invalid topic filter %.100q", f.Text)
	case share != "" && f.NoLocal:
		return packet.ProtocolError.Errorf("a shared subscription cannot have the No Local option")
	}
	return nil
}

func (c *conn) subscribe(ctx context.Context, p *packet.Packet) error {
	subs := make([]mqtt.Subscription, len(p.Filters))
	for i, f := range p.Filters {
		subs[i] = mqtt.Subscription{Filter: f.Text, QoS: f.QoS, NoLocal: f.NoLocal, RetainHandling: f.RetainHandling,
			RetainAsPublished: f.RetainAsPublished, ID: p.Properties.Number(packet.SubscriptionID, 0)}
		if c.bridge {
			share, _ := filter.SplitShared(f.Text)
			subs[i].NoLocal = share == ""
			subs[i].RetainAsPublished = true
		}
	}
	c.subscribing.Lock()
	defer c.subscribing.Unlock()
	results, err := c.session.Subscribe(ctx, subs)
	if err != nil {
		return err
	}
	ack := &packet.Packet{Type: packet.SubAck, ID: p.ID, Reasons: make([]packet.Reason, len(subs))}
	for i, err := range results {
		if err == nil {
			ack.Reasons[i] = packet.Reason(subs[i].QoS)
		} else if ack.Reasons[i] = reasonOf(err); ack.Reasons[i].AllowedIn(packet.SubAck) {
			c.explain(ack, err)
		} else {
			return err
		}
	}
	return c.send(ack)
}

func (c *conn) unsubscribe(ctx context.Context, p *packet.Packet) error {
	filters := make([]string, len(p.Filters))
	for i, f := range p.Filters {
		filters[i] = f.Text
	}
	existed, err := c.session.Unsubscribe(ctx, filters)
	if err != nil {
		return err
	}
	ack := &packet.Packet{Type: packet.UnsubAck, ID: p.ID, Reasons: make([]packet.Reason, len(filters))}
	for i := range existed {
		if !existed[i] {
			ack.Reasons[i] = packet.NoSubscriptionExisted
		}
	}
	return c.send(ack)
}

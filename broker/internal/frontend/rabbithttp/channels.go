package rabbithttp

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

const (
	// channelsMax bounds the channels in one list, which takes about 2 KiB for each.
	channelsMax = 100_000
	// meteredChannelsMax is the longest list that has message_stats, which take up to 8 KiB more for each channel.
	meteredChannelsMax = 20_000
)

func channelName(c mq.ConnectionInfo, number uint16) string {
	return fmt.Sprintf("%s (%d)", mqadmin.ConnectionName(c), number)
}

func channelJSON(c mq.ConnectionInfo, ch mq.ChannelInfo) object {
	connection := object{"name": mqadmin.ConnectionName(c)}
	connection["peer_host"], connection["peer_port"] = splitAddr(c.Peer)
	o := object{"name": channelName(c, ch.Number), "number": int(ch.Number), "vhost": c.VHost, "user": c.User,
		"node": nodeName(c.Owner.Broker), "connection_details": connection, "state": "running",
		"confirm": ch.Confirms, "transactional": ch.Transactional, "consumer_count": ch.Consumers,
		"prefetch_count": ch.Prefetch, "global_prefetch_count": ch.GlobalPrefetch,
		"messages_unacknowledged": ch.Unacknowledged, "messages_unconfirmed": ch.Unconfirmed,
		"messages_uncommitted": ch.Uncommitted, "acks_uncommitted": ch.UncommittedAcks}
	setMessageStats(o, messageStats(ch.Rates, publishCounters, deliveryCounters))
	return o
}

// channels lists those of the virtual host or the connection in the path.
func channels(q *request) (list []object, _ error) {
	connections, err := q.ConnectionsWithChannels(q.ctx, q.vhost)
	if err != nil {
		return nil, err
	}
	if name := q.PathValue("name"); name != "" {
		connections = slices.DeleteFunc(connections,
			func(c mq.ConnectionInfo) bool { return mqadmin.ConnectionName(c) != name })
		if len(connections) == 0 {
			return nil, errNotFound
		}
	}
	total := 0
	for _, c := range connections {
		total += len(c.OpenChannels)
	}
	if total > channelsMax {
		return nil, badRequest("there are more than %d channels: list those of one vhost or connection", channelsMax)
	}
	metered := total <= meteredChannelsMax && !q.statisticsDisabled()
	for _, c := range connections {
		for _, ch := range c.OpenChannels {
			if !metered {
				ch.Rates = nil
			}
			list = append(list, channelJSON(c, ch))
		}
	}
	return list, nil
}

func getChannel(q *request) (any, error) {
	connections, err := q.ConnectionsWithChannels(q.ctx, "")
	if err != nil {
		return nil, err
	}
	for _, c := range connections {
		for _, ch := range c.OpenChannels {
			if channelName(c, ch.Number) == q.PathValue("name") {
				return q.channelDetails(c, ch)
			}
		}
	}
	return nil, errNotFound
}

func (q *request) channelDetails(c mq.ConnectionInfo, ch mq.ChannelInfo) (_ object, err error) {
	var consumers []mqadmin.Consumer
	if ch.Consumers > 0 {
		consumers, err = q.Consumers(q.ctx, c.VHost)
	}
	consumers = slices.DeleteFunc(consumers,
		func(k mqadmin.Consumer) bool { return k.Owner != c.Owner || k.Channel != ch.Number })
	o := channelJSON(c, ch)
	o["consumer_details"] = mqadmin.Map(consumers, consumerJSON)
	return o, err
}

package rabbithttp

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

func splitAddr(addr string) (host string, port int) {
	host, digits, _ := net.SplitHostPort(addr)
	port, _ = strconv.Atoi(digits)
	return host, port
}

func connectionJSON(c mq.ConnectionInfo) object {
	o := object{"name": mqadmin.ConnectionName(c), "vhost": c.VHost, "user": c.User, "node": nodeName(c.Owner.Broker),
		"type": "network", "state": "running", "protocol": c.Protocol, "auth_mechanism": c.Mechanism, "ssl": c.TLS,
		"channels": c.Channels, "timeout": int(c.Heartbeat.Seconds()), "connected_at": c.Since.UnixMilli(),
		"client_properties": mqadmin.Table(c.ClientProperties)}
	o["host"], o["port"] = splitAddr(c.Local)
	o["peer_host"], o["peer_port"] = splitAddr(c.Peer)
	addTraffic(o, c.Traffic)
	if c.Blocked {
		o["state"] = "blocked"
	}
	if name, ok := c.ClientProperties["connection_name"].(string); ok {
		o["user_provided_name"] = name
	}
	return o
}

// selectConnections returns those with the virtual host, user or name in the path.
func (q *request) selectConnections() ([]mq.ConnectionInfo, error) {
	list, err := q.Connections(q.ctx, q.vhost)
	user, name := q.PathValue("user"), q.PathValue("name")
	return slices.DeleteFunc(list, func(c mq.ConnectionInfo) bool {
		return user != "" && c.User != user || name != "" && mqadmin.ConnectionName(c) != name
	}), err
}

func connections(q *request) ([]object, error) {
	list, err := q.selectConnections()
	return mqadmin.Map(list, connectionJSON), err
}

func closeConnections(q *request) (any, error) {
	list, err := q.selectConnections()
	reason := fmt.Sprintf("%.200s", cmp.Or(q.Header.Get("X-Reason"), "Closed via management plugin"))
	for _, c := range list {
		_, err := ops.Invoke(q.ctx, q.Broker, mq.OpCloseConnection, mq.Topology.CloseConnection,
			mq.CloseConnection{Owner: c.Owner, Reason: reason})
		if err != nil && mq.RefusalOf(err) != mq.NotFound {
			return nil, err
		}
	}
	return noContent, err
}

func consumerJSON(c mqadmin.Consumer) object {
	connection := mqadmin.ConnectionName(c.Connection)
	channel := object{"connection_name": connection, "name": channelName(c.Connection, c.Channel),
		"number": int(c.Channel), "node": nodeName(c.Owner.Broker), "user": c.Connection.User}
	channel["peer_host"], channel["peer_port"] = splitAddr(c.Connection.Peer)
	o := object{"queue": object{"vhost": c.Queue.VHost, "name": c.Queue.Name}, "consumer_tag": c.Tag,
		"channel_details": channel, "ack_required": !c.NoAck, "exclusive": c.Exclusive, "prefetch_count": c.Prefetch,
		"active": c.Active, "activity_status": "up", "arguments": object{}}
	if !c.Active {
		o["activity_status"] = "waiting"
	}
	if c.Priority != 0 {
		o["arguments"] = object{"x-priority": c.Priority}
	}
	return o
}

func consumers(q *request) (any, error) {
	list, err := q.Consumers(q.ctx, q.vhost)
	return mqadmin.Map(list, consumerJSON), err
}

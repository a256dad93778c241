package rabbithttp

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func nodeName(id api.BrokerID) string { return fmt.Sprintf("flotilla@broker-%d", id) }

// user is the caller's name. Without authentication, it is the one that the caller gives.
func (q *request) user() string {
	if name, _, _ := q.BasicAuth(); q.who == api.Anonymous {
		return cmp.Or(name, "guest")
	}
	return tenancy.LoginName(q.who.Name)
}

// listeners lists those of this broker that RabbitMQ has too.
func (s *endpoint) listeners() (out []object) {
	for _, name := range []string{"amqp", protocolName} {
		if host, port := splitAddr(s.host.Addr(name)); port != 0 {
			out = append(out, object{"node": nodeName(s.host.ID), "protocol": strings.TrimPrefix(name, "rabbitmq-"),
				"ip_address": host, "port": port})
		}
	}
	return out
}

func overview(q *request) (any, error) {
	d, err1 := q.Topology(q.ctx, "")
	queues, err2 := q.Queues(q.ctx, mq.Scope{})
	connections, err3 := q.Connections(q.ctx, "")
	sum, err4 := q.clusterTotals(queues)
	var consumers, channels int
	for _, s := range queues {
		consumers += len(s.Consumers)
	}
	for _, c := range connections {
		channels += c.Channels
	}
	types := strings.Fields("direct fanout headers topic x-consistent-hash x-delayed-message x-local-random")
	return object{
		"product_name": "Flotilla", "product_version": q.server.host.Version,
		"rabbitmq_version": mqadmin.RabbitVersion, "management_version": mqadmin.RabbitVersion,
		"erlang_version": "", "erlang_full_version": "", "rates_mode": "basic", "message_stats": sum.messageStats(),
		"cluster_name": q.globalValue(d, mq.ClusterName), "is_op_policy_updating_enabled": true,
		"node": nodeName(q.server.host.ID), "listeners": q.server.listeners(),
		"contexts": []object{}, "default_queue_type": "classic", "disable_stats": false,
		"exchange_types": mqadmin.Map(types, func(t string) object {
			return object{"name": t, "description": t + " exchange", "enabled": true}
		}),
		"queue_totals": sum.depths(),
		"object_totals": object{"connections": len(connections), "channels": channels, "consumers": consumers,
			"exchanges": len(d.Exchanges), "queues": len(queues)},
	}, cmp.Or(err1, err2, err3, err4)
}

func running(b api.BrokerStatus) bool {
	return b.State != api.BrokerFailed && b.State != api.BrokerLeft
}

func nodes(q *request) ([]object, error) {
	status, err := ops.StatusForMonitoring(q.ctx, q.Broker)
	full := q.server.host.FullDisks()
	return mqadmin.Map(status.Brokers, func(b api.BrokerStatus) object {
		return object{"name": nodeName(b.ID), "type": "disc", "running": running(b),
			"being_drained": b.State == api.BrokerDraining, "disk_free_alarm": slices.Contains(full, b.ID),
			"mem_alarm": false, "partitions": []string{}} // a broker that is cut off counts as not running
	}), err
}

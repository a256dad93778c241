package rabbithttp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// verdict is the reply of a health check.
func verdict(ok bool, format string, args ...any) (any, error) {
	if !ok {
		return failed(fmt.Sprintf(format, args...)), nil
	}
	return object{"status": "ok"}, nil
}

func inService(q *request) (any, error) {
	err := q.server.host.CaughtUp()
	return verdict(err == nil, "%v", err)
}

func virtualHostsUp(q *request) (any, error) {
	_, err := q.Topology(q.ctx, "")
	return verdict(err == nil, "%v", err)
}

func alarms(q *request) (any, error) {
	full := q.server.host.FullDisks()
	return verdict(len(full) == 0, "the disks of brokers %v are full", full)
}

func localAlarms(q *request) (any, error) {
	return verdict(!slices.Contains(q.server.host.FullDisks(), q.server.host.ID), "this broker's disk is full")
}

// quorumCritical errs on the safe side: it fails while any replica is missing, even if a quorum would remain.
func quorumCritical(q *request) (any, error) {
	status, err := ops.StatusForMonitoring(q.ctx, q.Broker)
	if err != nil {
		return nil, err
	}
	away := slices.ContainsFunc(status.Brokers,
		func(b api.BrokerStatus) bool { return !running(b) && (b.Replicas > 0 || b.MetadataVoter) })
	return verdict(!away && len(status.Problems) == 0 && len(status.Brokers) != 2,
		"stopping this broker could cost a quorum: see 'flotilla cluster status'")
}

// daysPerUnit has the units of certificateExpiration.
var daysPerUnit = map[string]int{"days": 1, "weeks": 7, "months": 31, "years": 365}

// certificateExpiration fails if this broker's certificate expires within the time in the path.
func certificateExpiration(q *request) (any, error) {
	count, err := strconv.ParseUint(q.PathValue("count"), 10, 16)
	days := int(count) * daysPerUnit[q.PathValue("unit")]
	if err != nil || daysPerUnit[q.PathValue("unit")] == 0 {
		return nil, badRequest("expected a number up to 65535, and days, weeks, months or years")
	}
	expires := q.server.host.CertificateExpires()
	return verdict(expires.IsZero() || expires.After(q.server.host.Now().AddDate(0, 0, days)),
		"the certificate expires at %s", expires.UTC().Format(time.RFC3339))
}

func (s *endpoint) listens(field string, value any) bool {
	return slices.ContainsFunc(s.listeners(), func(l object) bool { return l[field] == value })
}

func portListener(q *request) (any, error) {
	port, err := strconv.Atoi(q.PathValue("port"))
	if err != nil {
		return nil, badRequest("the port must be a number")
	}
	if !q.server.listens("port", port) {
		return failed("No active listener"), nil
	}
	return object{"status": "ok", "port": port}, nil
}

func protocolListener(q *request) (any, error) {
	aliases := strings.NewReplacer("amqp091", "amqp", "amqp0-9-1", "amqp", "amqps", "amqp", "https", "http", "/ssl", "")
	names := strings.Split(aliases.Replace(strings.ToLower(q.PathValue("protocols"))), ",")
	missing := slices.ContainsFunc(names, func(name string) bool { return !q.server.listens("protocol", name) })
	return verdict(!missing, "No active listener")
}

// aliveness sends a message through a temporary queue.
func aliveness(q *request) (any, error) {
	conn, err := q.connect()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	queue, err := mqadmin.Retry(q.ctx, q.Admin, mq.OpDeclareQueue, mq.Topology.DeclareQueue, mq.DeclareQueue{
		QueueDefinition: mq.QueueDefinition{Name: mq.Name{VHost: q.vhost}, Exclusive: true}, Owner: conn.Owner()})
	if err == nil {
		_, err = q.Admin.Publish(q.ctx, q.vhost, &mq.Message{RoutingKey: queue.Name.Name})
	}
	if err != nil {
		return nil, err
	}
	got, err := ops.Invoke(q.ctx, q.Broker, mq.OpGetMessage, mq.Consuming.GetMessage,
		mq.GetMessage{Queue: queue.Name, Owner: conn.Owner()})
	if err != nil {
		return nil, err
	}
	return verdict(got.Message != nil, "the test message did not arrive")
}

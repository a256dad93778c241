package pulsarhttp

import (
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

const (
	// clusterName is what scripts for a single Pulsar cluster expect.
	clusterName    = "standalone"
	binaryProtocol = "pulsar"
)

var clusters = []string{clusterName}

func listClusters(*request) (any, error) { return clusters, nil }

// runtimeConfiguration has the one setting of Pulsar's brokers that applies here. pulsar-admin lists clusters with it.
func runtimeConfiguration(*request) (any, error) { return object{"clusterName": clusterName}, nil }

func version(q *request) (any, error) { return textReply(q.host.Version), nil }

func health(q *request) (any, error) {
	if err := q.host.CaughtUp(); err != nil {
		return nil, refuse(http.StatusServiceUnavailable, "%v", err)
	}
	return textReply("ok"), nil
}

// checkClusters takes any single name for that of this cluster.
func checkClusters(names []string) error {
	if len(slices.Compact(names)) > 1 {
		return refuse(http.StatusPreconditionFailed, "Flotilla does not support geo-replication: use 'flotilla mirror'")
	}
	return nil
}

// urls names this listener and a broker's binary one, under the given keys.
func (q *request) urls(id api.BrokerID, webKey, binaryKey string) (object, error) {
	addr, err := q.host.AddrOf(q.ctx, id, binaryProtocol)
	if err != nil {
		return nil, api.Errorf(api.CodeLeaderNotAvailable, "the broker is not available: %v", err)
	}
	if addr == "" {
		return nil, refuse(http.StatusServiceUnavailable, "broker %d has no --pulsar-addr", id)
	}
	return object{binaryKey: "pulsar://" + addr, binaryKey + "Tls": "pulsar+ssl://" + addr,
		webKey: "http://" + q.Host, webKey + "Tls": "https://" + q.Host}, nil
}

func getCluster(q *request) (any, error) { return q.urls(q.host.ID, "serviceUrl", "brokerServiceUrl") }

func listBrokers(q *request) (any, error) {
	addrs := []string{}
	for _, b := range q.broker.Metadata([]string{}).Brokers {
		if addr, _ := q.host.AddrOf(q.ctx, b.ID, protocolName); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// lookup names this broker for a missing topic, which a producer or consumer may create here.
func lookup(q *request) (any, error) {
	n, err := q.name()
	if err != nil {
		return nil, err
	}
	var t admin.Topic
	if q.fromBrowser() {
		t, err = q.admin.Resolve(q.ctx, q.broker, n, false)
	} else {
		t, err = q.admin.ResolveLookup(q.ctx, q.broker, n)
	}
	if admin.Missing(err) {
		t.Leader = q.host.ID
		_, err = q.admin.Namespace(q.ctx, q.broker, q.tenant, q.PathValue("namespace"))
	}
	if err != nil {
		return nil, err
	}
	return q.urls(t.Leader, "httpUrl", "brokerUrl")
}

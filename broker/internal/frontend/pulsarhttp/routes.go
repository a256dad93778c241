package pulsarhttp

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	v2               = " /admin/v2"
	tenantPath       = v2 + "/tenants/{tenant}"
	namespacePath    = v2 + "/namespaces/{tenant}/{namespace}"
	topicsPath       = v2 + "/persistent/{tenant}/{namespace}"
	topicPath        = topicsPath + "/{topic}"
	subscriptionPath = topicPath + "/subscription/{subscription}"
	schemasPath      = v2 + "/schemas/{tenant}/{namespace}/{topic}"
)

type route struct {
	name    string // for metrics
	pattern string
	handle  handler
}

func routes() []route {
	return append(policyRoutes(), []route{
		{"Lookup", "GET /lookup/v2/topic/persistent/{tenant}/{namespace}/{topic}", lookup},
		{"ListClusters", "GET" + v2 + "/clusters", listClusters},
		{"GetCluster", "GET" + v2 + "/clusters/" + clusterName, getCluster},
		{"ListBrokers", "GET" + v2 + "/brokers", listBrokers},
		{"ListBrokers", "GET" + v2 + "/brokers/" + clusterName, listBrokers},
		{"GetConfiguration", "GET" + v2 + "/brokers/configuration/runtime", runtimeConfiguration},
		{"Health", "GET" + v2 + "/brokers/health", health},
		{"Health", "GET" + v2 + "/brokers/ready", health},
		{"Version", "GET" + v2 + "/brokers/version", version},

		{"ListTenants", "GET" + v2 + "/tenants", listTenants},
		{"GetTenant", "GET" + tenantPath, getTenant},
		{"CreateTenant", "PUT" + tenantPath, writeTenant},
		{"UpdateTenant", "POST" + tenantPath, writeTenant},
		{"DeleteTenant", "DELETE" + tenantPath, deleteTenant},

		{"ListNamespaces", "GET" + v2 + "/namespaces/{tenant}", listNamespaces},
		{"GetNamespace", "GET" + namespacePath, onNamespace(getNamespace)},
		{"CreateNamespace", "PUT" + namespacePath, createNamespace},
		{"DeleteNamespace", "DELETE" + namespacePath, onNamespace(deleteNamespace)},
		{"GetPolicy", "GET" + namespacePath + "/replication", onNamespace(replication)},
		{"SetPolicy", "POST" + namespacePath + "/replication", onNamespace(replication)},

		{"ListTopics", "GET" + namespacePath + "/topics", listTopics},
		{"ListTopics", "GET" + topicsPath, listTopics},
		{"ListTopics", "GET" + topicsPath + "/partitioned", onNamespace(listPartitioned)},
		{"CreateTopic", "PUT" + topicPath, onNamespace(createTopic)},
		{"CreateTopic", "PUT" + topicPath + "/partitions", onNamespace(createPartitioned)},
		{"GetPartitions", "GET" + topicPath + "/partitions", getPartitions},
		{"AddPartitions", "POST" + topicPath + "/partitions", addPartitions},
		{"DeleteTopic", "DELETE" + topicPath, onTopic(deleteTopic)},
		{"DeleteTopic", "DELETE" + topicPath + "/partitions", onTopic(deletePartitioned)},
		{"Unload", "PUT" + topicPath + "/unload", alter(pulsar.Unload, nil)},
		{"Stats", "GET" + topicPath + "/stats", onPartition(stats)},
		{"Stats", "GET" + topicPath + "/internalStats", onPartition(internalStats)},
		{"Stats", "GET" + topicPath + "/partitioned-stats", onTopic(partitionedStats)},
		{"LastMessageID", "GET" + topicPath + "/lastMessageId", onPartition(lastMessageID)},
		{"GetMessage", "GET" + topicPath + "/ledger/{ledger}/entry/{entry}", onPartition(getMessage)},

		{"ListSubscriptions", "GET" + topicPath + "/subscriptions", onTopic(listSubscriptions)},
		{"CreateSubscription", "PUT" + subscriptionPath, alter(pulsar.Create, toMessage)},
		{"DeleteSubscription", "DELETE" + subscriptionPath, alter(pulsar.Delete, nil)},
		{"ResetCursor", "POST" + subscriptionPath + "/resetcursor", alter(pulsar.Reset, toMessage)},
		{"ResetCursor", "POST" + subscriptionPath + "/resetcursor/{timestamp}", alter(pulsar.Reset, toTime)},
		{"Skip", "POST" + subscriptionPath + "/skip/{count}", alter(pulsar.Skip, byCount)},
		{"Skip", "POST" + subscriptionPath + "/skip_all", alter(pulsar.Expire, nil)},
		{"Expire", "POST" + subscriptionPath + "/expireMessages/{seconds}", alter(pulsar.Expire, toAge)},
		{"Peek", "GET" + subscriptionPath + "/position/{position}", onPartition(peek)},
		{"GetProperties", "GET" + subscriptionPath + "/properties", onTopic(subscriptionProperties)},
		{"SetProperties", "PUT" + subscriptionPath + "/properties", alter(pulsar.SetProperties, withProperties)},

		{"GetSchema", "GET" + schemasPath + "/schema", onSubject(getSchema)},
		{"GetSchema", "GET" + schemasPath + "/schema/{version}", onSubject(getSchema)},
		{"ListSchemas", "GET" + schemasPath + "/schemas", onSubject(listSchemas)},
		{"AddSchema", "POST" + schemasPath + "/schema", withSchema(addSchema)},
		{"CheckSchema", "POST" + schemasPath + "/compatibility", withSchema(checkSchema)},
		{"FindSchema", "POST" + schemasPath + "/version", withSchema(findSchema)},
		{"DeleteSchema", "DELETE" + schemasPath + "/schema", onSubject(deleteSchema)},
	}...)
}

func newRouter() *rest.Router[route] {
	router := &rest.Router[route]{HeadAsGet: true}
	all := routes()
	for _, r := range slices.Concat(transactionRoutes(), all, nonPersistentRoutes(all)) {
		method, path, _ := strings.Cut(r.pattern, " ")
		router.Add(method, path, r)
	}
	return router
}

// pathOf returns the escaped path of a request. Clients encode names as in a form, and some add slashes at either end.
func pathOf(r *http.Request) string {
	return "/" + strings.ReplaceAll(strings.Trim(rest.RawPath(r), "/"), "+", "%20")
}

// unsupported uses status 405, because clients take 404 for a missing object and retry 5xx.
func unsupported(q *request) (any, error) {
	unescaped, _ := url.PathUnescape(pathOf(q.Request)) // the HTTP server has checked the escapes
	path := strings.Split(unescaped, "/")
	if len(path) < 4 || path[1] != "admin" && path[1] != "lookup" {
		return nil, refuse(http.StatusNotFound, "the Pulsar admin API is at /admin/v2")
	}
	what := q.Method + " " + unescaped
	switch path[3] {
	case "functions", "sources", "source", "sinks", "sink", "worker", "worker-stats", "packages":
		what = "Pulsar Functions or connectors"
	case "non-persistent":
		what = "this call for non-persistent topics"
	}
	if strings.Contains(what, "/permissions") {
		what = "Pulsar's permissions: use 'flotilla acl'"
	}
	return nil, refuse(http.StatusMethodNotAllowed, "Flotilla does not support %.300s", what)
}

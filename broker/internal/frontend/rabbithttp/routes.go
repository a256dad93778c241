package rabbithttp

import (
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

type handler func(*request) (any, error)

// route is a method and a path below /api/.
type route struct {
	method, path string
	handle       handler
}

// routes are tried in order.
var routes = []route{
	{"GET", "overview", overview},
	{"GET", "cluster-name", clusterName},
	{"PUT", "cluster-name", putClusterName},
	{"GET", "feature-flags", list(featureFlags)},
	{"PUT", "feature-flags/{name}/enable", enableFeatureFlag},
	{"GET", "deprecated-features", list(deprecatedFeatures)},
	{"GET", "deprecated-features/used", list(usedDeprecatedFeatures)},
	{"GET", "nodes", list(nodes)},
	{"GET", "nodes/{name}", one(nodes)},

	{"GET", "vhosts", measured(list(vhosts), addVHostStatistics)},
	{"GET", "vhosts/{vhost}", measured(getVHost, addVHostStatistics)},
	{"PUT", "vhosts/{vhost}", putVHost},
	{"DELETE", "vhosts/{vhost}", existing(getVHost, deleteVHost)},
	{"POST", "vhosts/{vhost}/deletion/protection", protectVHost},
	{"DELETE", "vhosts/{vhost}/deletion/protection", unprotectVHost},

	{"GET", "policies", list(policies.all)},
	{"GET", "policies/{vhost}", list(policies.all)},
	{"GET", "policies/{vhost}/{name}", one(policies.all)},
	{"PUT", "policies/{vhost}/{name}", policies.put},
	{"DELETE", "policies/{vhost}/{name}", existing(one(policies.all), policies.delete)},
	{"GET", "operator-policies", list(operatorPolicies.all)},
	{"GET", "operator-policies/{vhost}", list(operatorPolicies.all)},
	{"GET", "operator-policies/{vhost}/{name}", one(operatorPolicies.all)},
	{"PUT", "operator-policies/{vhost}/{name}", operatorPolicies.put},
	{"DELETE", "operator-policies/{vhost}/{name}", existing(one(operatorPolicies.all), operatorPolicies.delete)},

	{"GET", "vhost-limits", list(vhostLimits)},
	{"GET", "vhost-limits/{vhost}", list(vhostLimits)},
	{"PUT", "vhost-limits/{vhost}/{name}", putLimit},
	{"DELETE", "vhost-limits/{vhost}/{name}", deleteLimit},
	{"GET", "user-limits", list(userLimits)},
	{"GET", "user-limits/{user}", list(userLimits)},
	{"PUT", "user-limits/{user}/{name}", putLimit},
	{"DELETE", "user-limits/{user}/{name}", deleteLimit},

	{"GET", "parameters", list(parameters)},
	{"GET", "parameters/{component}", list(parameters)},
	{"GET", "parameters/{component}/{vhost}", list(parameters)},
	{"GET", "parameters/{component}/{vhost}/{name}", one(parameters)},
	{"PUT", "parameters/{component}/{vhost}/{name}", putParameter},
	{"DELETE", "parameters/{component}/{vhost}/{name}", existing(one(parameters), deleteParameter)},
	{"GET", "global-parameters", list(globalParameters)},
	{"GET", "global-parameters/{name}", one(globalParameters)},
	{"PUT", "global-parameters/{name}", putGlobalParameter},
	{"DELETE", "global-parameters/{name}", existing(one(globalParameters), deleteGlobalParameter)},

	{"GET", "queues", list(queues)},
	{"GET", "queues/detailed", list(queues)},
	{"GET", "queues/{vhost}", list(queues)},
	{"GET", "queues/{vhost}/{name}", getAnyQueue},
	{"PUT", "queues/{vhost}/{name}", putQueue},
	{"DELETE", "queues/{vhost}/{name}", existing(findQueue, deleteQueue)},
	{"DELETE", "queues/{vhost}/{name}/contents", purgeQueue},
	{"POST", "queues/{vhost}/{name}/get", getMessages},
	{"GET", "queues/{vhost}/{name}/bindings", existing(findQueue, bindingsToQueue)},

	{"GET", "exchanges", measured(list(exchanges), addExchangeStatistics)},
	{"GET", "exchanges/{vhost}", measured(list(exchanges), addExchangeStatistics)},
	{"GET", "exchanges/{vhost}/{exchange}", measured(getExchange, addExchangeStatistics)},
	{"PUT", "exchanges/{vhost}/{exchange}", putExchange},
	{"DELETE", "exchanges/{vhost}/{exchange}", existing(getExchange, deleteExchange)},
	{"POST", "exchanges/{vhost}/{exchange}/publish", publishMessage},
	{"GET", "exchanges/{vhost}/{exchange}/bindings/source", existing(getExchange, bindingsFromExchange)},
	{"GET", "exchanges/{vhost}/{exchange}/bindings/destination", existing(getExchange, bindingsToExchange)},

	{"GET", "bindings", allBindings},
	{"GET", "bindings/{vhost}", allBindings},
	{"GET", "bindings/{vhost}/e/{exchange}/{kind}/{name}", bindingsBetween},
	{"POST", "bindings/{vhost}/e/{exchange}/{kind}/{name}", postBinding},
	{"GET", "bindings/{vhost}/e/{exchange}/{kind}/{name}/{key}", getBinding},
	{"DELETE", "bindings/{vhost}/e/{exchange}/{kind}/{name}/{key}", deleteBinding},

	{"GET", "connections", list(connections)},
	{"GET", "vhosts/{vhost}/connections", existing(getVHost, list(connections))},
	{"GET", "connections/{name}", one(connections)},
	{"DELETE", "connections/{name}", existing(one(connections), closeConnections)},
	{"GET", "connections/username/{user}", list(connections)},
	{"DELETE", "connections/username/{user}", closeConnections},
	{"GET", "channels", list(channels)},
	{"GET", "channels/{name}", getChannel},
	{"GET", "connections/{name}/channels", list(channels)},
	{"GET", "vhosts/{vhost}/channels", existing(getVHost, list(channels))},
	{"GET", "consumers", consumers},
	{"GET", "consumers/{vhost}", existing(getVHost, consumers)},

	{"GET", "definitions", exportDefinitions},
	{"GET", "definitions/{vhost}", exportDefinitions},
	{"POST", "definitions", importDefinitions},
	{"POST", "definitions/{vhost}", importDefinitions},

	{"GET", "aliveness-test/{vhost}", aliveness},
	{"GET", "healthchecks/node", inService},
	{"GET", "health/checks/is-in-service", inService},
	{"GET", "health/checks/ready-to-serve-clients", inService},
	{"GET", "health/checks/virtual-hosts", virtualHostsUp},
	{"GET", "health/checks/alarms", alarms},
	{"GET", "health/checks/local-alarms", localAlarms},
	{"GET", "health/checks/node-is-quorum-critical", quorumCritical},
	{"GET", "health/checks/certificate-expiration/{count}/{unit}", certificateExpiration},
	{"GET", "health/checks/port-listener/{port}", portListener},
	{"GET", "health/checks/protocol-listener/{protocols}", protocolListener},
}

// name is the route's label in metrics.
func (r *route) name() string {
	first, _, _ := strings.Cut(r.path, "/")
	return r.method + " " + first
}

func (r *route) timeout() time.Duration {
	if r.name() == "POST definitions" {
		return importTimeout
	}
	return requestTimeout
}

func (r *route) usage() api.Usage {
	return map[string]api.Usage{"POST exchanges": api.UsesProduce, "POST queues": api.UsesFetch}[r.name()]
}

func newRouter() *rest.Router[*route] {
	router := &rest.Router[*route]{HeadAsGet: true, Accepts: accepts}
	for _, r := range slices.Concat(routes, userRoutes) {
		router.Add(r.method, "/api/"+r.path, &r)
	}
	return router
}

func accepts(variable, value string) bool {
	switch variable {
	case "exchange": // the default exchange has an empty name
		return true
	case "kind":
		return value == "q" || value == "e"
	}
	return value != ""
}

func list(all func(*request) ([]object, error)) handler {
	return func(q *request) (any, error) { return all(q) }
}

// one serves the item of a list that the path names.
func one(all func(*request) ([]object, error)) handler {
	return func(q *request) (any, error) { return find(q, all, q.PathValue("name")) }
}

func find(q *request, all func(*request) ([]object, error), name string) (any, error) {
	items, err := all(q)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(items, func(o object) bool { return o["name"] == name }); i >= 0 {
		return items[i], nil
	}
	return nil, errNotFound
}

// existing runs then if get finds the object.
func existing(get, then handler) handler {
	return func(q *request) (any, error) {
		if _, err := get(q); err != nil {
			return nil, err
		}
		return then(q)
	}
}

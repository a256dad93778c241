package e2e

import (
	"cmp"
	"net/http"
	"net/url"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The differential scenarios have the rules of policies and limits. This file has what they cannot show.

const parameterDefinitions = `{
	"vhosts": [{"name": "ruled", "metadata": {"protected_from_deletion": true}, "limits": {"max-queues": 1}}],
	"queues": [{"vhost": "ruled", "name": "a"}, {"vhost": "ruled", "name": "b"}],
	"parameters": [
		{"vhost": "ruled", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 1}},
		{"vhost": "ruled", "component": "operator_policy", "name": "cap",
			"value": [["pattern", "^a"], ["definition", [["max-length", 3]]], ["priority", 0], ["apply-to", "queues"]]}],
	"global_parameters": [{"name": "owner", "value": {"team": "shop"}}, {"name": "cluster_name", "value": "old"}]}`

func testParameterDefinitions(m management) {
	m.want("POST definitions", `{"vhosts":[{"name":"ruled"}],"parameters":[{"vhost":"ruled","component":"operator_policy",
		"name":"cap","value":{"definition":"hunter2"}}]}`, 400, "entry 1 of parameters", "!hunter2")
	m.want("GET vhosts/ruled", "", 404)
	m.want("POST definitions", parameterDefinitions, 204)
	m.want("GET queues/ruled/a", "", 200, `"operator_policy":"cap"`, `"effective_policy_definition":{"max-length":3}`)
	m.want("GET queues/ruled/b", "", 200, "!operator_policy")
	m.want("PUT queues/ruled/c", "{}", 400, "queue limit")
	m.want("GET cluster-name", "", 200, `!"old"`)
	m.want("PUT cluster-name", `{"name":"new"}`, 204)
	m.want("GET overview", "", 200, `"cluster_name":"new"`)
	m.want("PUT global-parameters/internal_cluster_id", `{"value":"x"}`, 400)
	m.want("PUT global-parameters/mqtt_default_vhosts", `{"value":{}}`, 400)
	m.want("PUT vhosts/ruled", `{"tracing":true}`, 204)
	m.want("GET vhosts/ruled", "", 200, `"tracing":false`)

	m.want("PUT users/limited", `{"password":"x","tags":""}`, 201)
	m.want("PUT user-limits/limited/max-channels", `{"value":4}`, 204)
	for _, path := range []string{"users/limited", "definitions"} {
		m.want("GET "+path, "", 200, `"limits":{"max-channels":4}`)
	}
	m.want("PUT users/limited", m.want("GET users/limited", "", 200), 204)
	m.want("PUT users/limited", `{"password":"x","tags":"","limits":{"max-connections":2}}`, 204)
	m.want("PUT users/limited", `{"password":"x","tags":"monitoring","limits":{"max-queues":2}}`, 400)
	m.want("GET users/limited", "", 200, `"limits":{"max-channels":4,"max-connections":2}`, "!monitoring")
	m.want("DELETE users/limited", "", 204)
	m.want("GET user-limits", "", 200, "!limited")

	one := m.want("GET definitions/ruled", "", 200, "operator_policy", "max-queues", "protected_from_deletion", "!owner")
	all := m.want("GET definitions", "", 200, `{"name":"owner","value":{"team":"shop"}}`)
	for _, file := range []string{one, all} {
		m.want("DELETE vhosts/ruled", "", 412)
		m.want("DELETE vhosts/ruled/deletion/protection", "", 204)
		m.want("DELETE vhosts/ruled", "", 204)
		m.want("GET parameters", "", 200, "!ruled")
		m.want("POST definitions", file, 204)
		m.want("GET definitions/ruled", "", 200, one)
	}
}

// testSecuredParameters takes a user who has no permission on the cluster.
func testSecuredParameters(admin, user management) {
	const body = `{"pattern":"^hidden","definition":{"max-length":1},"value":77,"name":"named"}`
	for path, status := range map[string]int{
		"operator-policies/%2F/p": 201, "vhost-limits/%2F/max-queues": 204, "user-limits/hidden/max-channels": 204,
		"cluster-name": 204, "global-parameters/hidden": 201,
	} {
		user.want("PUT "+path, body, 401)
		admin.want("PUT "+path, body, status)
	}
	for _, path := range []string{"operator-policies", "vhost-limits", "user-limits", "global-parameters", "parameters"} {
		user.want("GET "+path, "", 200, "!hidden", "!:77")
	}
	user.want("GET cluster-name", "", 200, "named")
	user.want("DELETE vhost-limits/%2F/max-queues", "", 401)
	user.want("POST vhosts/%2F/deletion/protection", "", 401)
	user.want("GET health/checks/certificate-expiration/0/days", "", 200)
	user.want("GET health/checks/certificate-expiration/200/years", "", 503, "expires")
}

// testChannels asks about a connection of another broker.
func testChannels(m management, c *brokertest.Cluster) {
	m.want("PUT vhosts/channels", "", 201)
	conn, err := amqp091.Dial("amqp://guest:guest@" + c.Broker(3).Addr("amqp") + "/channels")
	if err != nil {
		m.t.Fatal(err)
	}
	defer conn.Close()
	first, err1 := conn.Channel()
	second, err2 := conn.Channel()
	if err := cmp.Or(err1, err2); err != nil {
		m.t.Fatal(err)
	}
	err = cmp.Or(declareTask("q", nil)(second), errorOnly(second.Consume("q", "mine", false, false, false, false, nil)),
		errorOnly(first.Consume("q", "other", false, false, false, false, nil)))
	if err != nil {
		m.t.Fatal(err)
	}
	name := conn.LocalAddr().String() + " -> " + conn.RemoteAddr().String()
	m.want("GET connections/"+url.PathEscape(name)+"/channels?columns=number", "", 200, `[{"number":1},{"number":2}]`)
	m.want("GET channels/"+url.PathEscape(name+" (2)"), "", 200, `"consumer_tag":"mine"`, "!other", "broker-3")
	if err := second.Close(); err != nil {
		m.t.Fatal(err)
	}
	m.want("GET channels/"+url.PathEscape(name+" (2)"), "", 404)
	m.want("GET vhosts/channels/channels?columns=number", "", 200, `[{"number":1}]`)

	m.want("PUT vhost-limits/channels/max-connections", `{"value":0}`, 204)
	m.want("GET aliveness-test/channels", "", 200)
}

func TestParametersWaitForTheFeatureLevel(t *testing.T) {
	t.Parallel()
	level := feature.HostParameters - 1
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withManagement(cfg)
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: level}
	}})
	m := management{t, http.DefaultClient, "http://guest:guest@" + c.Broker(1).Addr("rabbitmq-http")}
	m.want("PUT vhosts/old", "", 201)
	for _, request := range []string{
		"PUT operator-policies/old/p", "PUT vhost-limits/old/max-queues", "PUT user-limits/guest/max-channels",
		"PUT global-parameters/p", "POST vhosts/old/deletion/protection", "PUT feature-flags/user_limits/enable",
	} {
		m.want(request, `{"pattern":"","definition":{"max-length":1},"value":1}`, 400, "feature level")
	}
	m.want("DELETE vhost-limits/old/max-queues", "", 204)
	m.want("GET feature-flags?columns=name,state", "", 200, `{"name":"user_limits","state":"disabled"}`)

	for range 2 { // the second import finds its own user and ACLs
		m.want("POST definitions", `{"users":[{"name":"app","password":"x","tags":"management"}],
			"permissions":[{"user":"app","vhost":"old","configure":"","write":"","read":".*"}],
			"topic_permissions":[{"user":"other","vhost":"old","exchange":"amq.topic","write":"","read":""}]}`,
			200, `"acl":1`, "topic permission", "!user tags")
	}
	acls, err := c.Broker(1).DescribeACLs(t.Context(), api.ACLFilter{Type: api.ResourceAny, Pattern: api.PatternAny,
		Operation: api.OpAny, Permission: api.PermissionAny})
	want := api.ACL{Type: api.ResourceTopic, Name: "vhost.old.", Pattern: api.PatternPrefixed, Principal: "User:app",
		Host: "*", Operation: api.OpRead, Permission: api.Allow}
	if err != nil || len(acls) != 1 || acls[0] != want {
		t.Errorf("the import has created %+v, %v", acls, err)
	}
}

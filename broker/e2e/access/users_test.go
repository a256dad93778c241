package access

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const everything = `{"configure":".*","write":".*","read":".*"}`

// manager is a client of RabbitMQ's management API. Its password is "secret", unless it has a certificate.
type manager struct {
	*testing.T
	broker *securedBroker
	login  string
	config *tls.Config
}

func (m manager) as(login string) manager {
	m.login, m.config = login, &tls.Config{RootCAs: m.config.RootCAs, ServerName: m.config.ServerName}
	return m
}

// want sends "METHOD PATH". The response must have the status, and the words without "!" in front.
func (m manager) want(request, body string, status int, words ...string) string {
	m.Helper()
	method, target, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(m.Context(), method,
		"https://"+m.broker.Addr("rabbitmq-http")+"/api/"+target, strings.NewReader(body))
	must(m.T, err)
	if m.login != "" {
		req.SetBasicAuth(m.login, "secret")
	}
	resp, err := (&http.Transport{TLSClientConfig: m.config, DisableKeepAlives: true}).RoundTrip(req)
	must(m.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	ok := err == nil && resp.StatusCode == status
	for _, word := range words {
		word, absent := strings.CutPrefix(word, "!")
		ok = ok && strings.Contains(string(text), word) != absent
	}
	if !ok {
		m.Errorf("%s as %q: got %d %s, want %d with %q", request, m.login, resp.StatusCode, text, status, words)
	}
	return string(text)
}

// add creates a user with all permissions in some virtual hosts, whose names are escaped for a path.
func (m manager) add(name, tags string, vhosts ...string) manager {
	m.Helper()
	m.want("PUT users/"+name, fmt.Sprintf(`{"password":"secret","tags":%q}`, tags), 201)
	for _, vhost := range vhosts {
		m.want("PUT permissions/"+vhost+"/"+name, everything, 201)
	}
	return m.as(name)
}

func (m manager) acl(user string, permission api.Permission, operation api.Operation, prefix string) {
	must(m.T, errors.Join(m.broker.CreateACLs(m.Context(), []api.ACL{{Type: api.ResourceTopic, Name: prefix,
		Pattern: api.PatternPrefixed, Principal: "User:" + user, Host: "*", Operation: operation,
		Permission: permission}})...))
}

func (m manager) dial(vhost string) (*amqp091.Connection, error) {
	conn, err := amqp091.DialConfig("amqps://"+m.broker.Addr("amqp"), amqp091.Config{TLSClientConfig: m.config.Clone(),
		Vhost: vhost, SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: m.login, Password: "secret"}}})
	if err == nil {
		m.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// connects expects the reply code of a refusal, or 0.
func (m manager) connects(vhost string, want int) {
	m.Helper()
	_, err := m.dial(vhost)
	got := 0
	if e, ok := errors.AsType[*amqp091.Error](err); ok {
		got = e.Code
	} else {
		must(m.T, err)
	}
	if got != want {
		m.Errorf("%s in %s: got %v, want %d", m.login, vhost, err, want)
	}
}

func TestUsersOfRabbitMQ(t *testing.T) {
	b := startSecured(t)
	for _, topic := range []string{"payments", "ledger"} {
		must(t, errorOf(b.CreateTopic(t.Context(), api.CreateTopicRequest{Name: topic, Partitions: 1})))
	}
	for _, c := range []struct {
		name string
		run  func(root manager)
	}{
		{"plain topics", permissionsLeavePlainTopicsAlone}, {"administrator", administratorsGainNothing},
		{"policymaker", policymakersStayAwayFromTopics}, {"monitoring", monitoringSeesAllQueues},
		{"connections", connectionsNeedAPermission}, {"deletion", deletionsRemovePermissions},
		{"passwords", passwordsAreKept}, {"definitions", definitionsHaveUsers}, {"tenants", tenantsKeepTheirUsers},
		{"later topics", deadLettersAvoidLaterTopics}, {"waiting dead letters", confinedDeadLettersWait},
		{"policy routes", policiesNeedTheirRoutes}, {"promotion", promotionsVoidPasswordsOfAdministrators},
		{"no password", usersWithoutPasswordsAreManaged}, {"retry queues", retryQueuesNeedNoACL},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(manager{T: t, broker: b, config: b.root}) })
	}
}

func permissionsLeavePlainTopicsAlone(root manager) {
	app := root.add("app", "management", "%2F")
	const durable, stream = `{"durable":true}`, `{"durable":true,"arguments":{"x-queue-type":"stream"}}`
	app.want("PUT queues/%2F/replies", "{}", 201)
	app.want("PUT queues/%2F/log", stream, 201)
	app.want("GET queues/%2F/log", "", 200)
	app.want("PUT exchanges/%2F/payments", "{}", 201) // an exchange may have the name of a topic
	app.want("POST bindings/%2F/e/payments/q/replies", "{}", 201)
	app.want("GET queues/%2F/payments", "", 404)
	for _, body := range []string{"{}", durable, stream} {
		app.want("PUT queues/%2F/payments", body, 401)
	}
	app.want("PUT queues/%2F/mqtt", stream, 401)
	for _, arguments := range []string{`"x-source-topic":"payments"`, `"x-dead-letter-exchange":""`,
		`"x-dead-letter-exchange":"","x-dead-letter-routing-key":"payments"`} {
		app.want("PUT queues/%2F/thief", `{"durable":true,"arguments":{`+arguments+`}}`, 401)
	}
	app.want("PUT exchanges/%2F/thief", `{"arguments":{"alternate-exchange":""}}`, 401)
	app.want("PUT queues/%2F/retry", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"replies"}}`,
		201)

	root.acl("billing", api.Allow, api.OpCreate, "billing.")
	app.want("PUT queues/%2F/billing.invoices", stream, 401)
	app.want("PUT queues/%2F/billing.replies", "{}", 201)
	root.want("PUT queues/%2F/ledger", stream, 204)
	app.want("GET queues?columns=name", "", 200, "replies", "!ledger")
	root.want("PUT vhosts/other", "", 201)
	app.want("PUT queues/other/q", "{}", 401)
}

func administratorsGainNothing(root manager) {
	const password = `{"password":"secret","tags":""}`
	admin := root.add("chief", "administrator")
	admin.want("PUT vhosts/shop", "", 201)
	admin.want("PUT queues/shop/orders", "{}", 201)
	clerk := admin.add("clerk", "policymaker, monitoring", "shop")
	clerk.want("GET whoami", "", 200, `["policymaker","monitoring"]`)
	for _, request := range []string{"GET users", "PUT users/clerk", "DELETE users/chief", "GET permissions",
		"PUT vhosts/x", "POST definitions"} {
		clerk.want(request, password, 401)
	}
	clerk.want("PUT permissions/%2F/clerk", everything, 401)
	admin.add("worker", "", "shop").want("GET overview", "", 401, "Not management user")

	root.add("producer", "")
	root.acl("producer", api.Allow, api.OpWrite, "payments")
	root.acl("certified", api.Allow, api.OpRead, "payments")
	for _, name := range []string{"broker-1", "producer", "certified"} {
		admin.want("PUT users/"+name, password, 401)
	}
	admin.want("DELETE users/producer", "", 401, "has ACLs")
	admin.want("POST users/bulk-delete", `{"users":["producer"]}`, 401)
	admin.want("POST definitions", `{"users":[{"name":"certified","password":"secret"}]}`, 200, "has ACLs")
	root.as("certified").want("GET whoami", "", 401)
	admin.want("PUT users/*", password, 400)
	admin.want("PUT permissions/%2F/chief", everything, 201)
	admin.want("GET queues/%2F/payments", "", 404)

	root.acl("chief", api.Deny, api.OpRead, "vhost.shop.orders")
	admin.want("PUT users/accomplice", password, 401)
	admin.want("PUT policies/shop/p", `{"pattern":"","definition":{"dead-letter-exchange":"x"}}`, 401)
}

func policymakersStayAwayFromTopics(root manager) {
	policy := func(pattern, definition string) string {
		return fmt.Sprintf(`{"pattern":%q,"definition":{%s}}`, pattern, definition)
	}
	root.want("PUT vhosts/elsewhere", "", 201)
	root.want("PUT policies/elsewhere/hidden", policy("x", `"max-length":1`), 201)
	root.want("PUT queues/%2F/reader", `{"durable":true,"arguments":{"x-source-topic":"payments"}}`, 201)
	maker := root.add("maker", "policymaker", "%2F")
	maker.want("PUT policies/%2F/own", policy("^own", `"dead-letter-exchange":"x"`), 201)
	maker.want("GET policies", "", 200, "own", "!hidden")
	maker.want("PUT policies/elsewhere/p", policy("^own", `"max-length":1`), 401)
	maker.want("PUT policies/%2F/p", policy("^read", `"dead-letter-exchange":"x"`), 401)
	maker.want("PUT policies/%2F/p", policy("^own", `"dead-letter-exchange":"","dead-letter-routing-key":"a"`), 401)
	root.add("viewer", "management", "%2F").want("PUT policies/%2F/p", policy("^own", `"max-length":1`), 401)
	maker.want("DELETE policies/%2F/own", "", 204)
}

func monitoringSeesAllQueues(root manager) {
	root.want("PUT vhosts/watched", "", 201)
	for _, queue := range []string{"visible", "classified"} {
		root.want("PUT queues/watched/"+queue, "{}", 201)
	}
	root.add("reader-of-watched", "", "watched").connects("watched", 0)
	watcher := root.add("watcher", "monitoring")
	root.acl("watcher", api.Deny, api.OpAll, "vhost.watched.classified")
	watcher.want("GET queues?columns=name", "", 200, "visible", "!classified", "!ledger")
	watcher.want("GET queues/%2F/payments", "", 404)
	watcher.want("GET connections", "", 200, "reader-of-watched")
	watcher.want("GET nodes", "", 200, "broker-1")
	watcher.want("DELETE connections/username/reader-of-watched", "", 401)
	watcher.want("DELETE queues/watched/visible/contents", "", 401)
	root.add("closer", "administrator").want("DELETE connections/username/reader-of-watched", "", 204)
}

func connectionsNeedAPermission(root manager) {
	root.want("PUT vhosts/a", "", 201)
	root.want("PUT vhosts/ab", "", 201)
	permitted, listed := root.add("permitted", "", "a"), root.add("listed", "administrator")
	root.acl("listed", api.Allow, api.OpRead, "vhost.ab.q")
	permitted.connects("a", 0)
	listed.connects("ab", 0)
	for _, vhost := range []string{"/", "ab"} {
		permitted.connects(vhost, amqp091.NotAllowed)
	}
	for _, vhost := range []string{"/", "a"} {
		listed.connects(vhost, amqp091.NotAllowed)
	}
	socket, err := tls.Dial("tcp", root.broker.Addr("stomp"), permitted.config)
	must(root.T, err)
	defer socket.Close()
	must(root.T, socket.SetDeadline(time.Now().Add(patience)))
	must(root.T, errorOf(io.WriteString(socket, stomp.Login("permitted", "secret", ""))))
	if reply, err := io.ReadAll(socket); !strings.Contains(string(reply), "access to vhost '/' refused") {
		root.Errorf("STOMP: %q, %v", reply, err)
	}

	optOut := api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{account.ConnectSetting: "false"}}
	must(root.T, root.broker.AlterBroker(root.Context(), optOut))
	permitted.connects("ab", 0)
	must(root.T, root.broker.AlterBroker(root.Context(), api.AlterBrokerRequest{Broker: api.NoBroker, Replace: true}))
}

func deletionsRemovePermissions(root manager) {
	root.want("PUT vhosts/brief", "", 201)
	root.add("leaver", "monitoring", "brief", "%2F")
	root.want("PUT topic-permissions/brief/leaver", `{"exchange":"x","write":"","read":""}`, 201)
	root.want("DELETE vhosts/brief", "", 204)
	root.want("PUT vhosts/brief", "", 201)
	root.want("GET users/leaver/permissions", "", 200, `"/"`, "!brief")
	root.want("GET users/leaver/topic-permissions", "", 200, "[]")

	root.want("PUT user-limits/leaver/max-channels", `{"value":1}`, 204)
	must(root.T, root.broker.AlterUser(root.Context(),
		api.AlterUserRequest{Name: "leaver", Remove: []api.Mechanism{api.ScramSHA256, api.ScramSHA512}}))
	root.want("GET users/leaver", "", 404)
	root.want("GET user-limits", "", 200, "!leaver")
	root.add("leaver", "").connects("/", amqp091.NotAllowed)
}

func usersWithoutPasswordsAreManaged(root manager) {
	root.want("PUT users/keyless", `{"password_hash":"","tags":"administrator","limits":{"max-connections":1}}`, 201)
	root.want("PUT permissions/%2F/keyless", everything, 201)
	root.want("GET user-limits", "", 200, "keyless")
	security := pb.NewSecurityClient(root.broker.rootConn)
	list, err := security.ListUsers(root.Context(), &pb.ListUsersRequest{})
	must(root.T, err)
	if !slices.ContainsFunc(list.GetUsers(), func(u *pb.User) bool { return u.GetName() == "keyless" }) {
		root.Errorf("the user is not in %v", list)
	}
	must(root.T, errorOf(security.AlterUser(root.Context(), &pb.AlterUserRequest{Name: "keyless", Delete: true})))
	root.want("GET users/keyless", "", 404)
	root.want("GET user-limits", "", 200, "!keyless")
	root.add("keyless", "").connects("/", amqp091.NotAllowed)

	root.want("PUT user-limits/unknown/max-channels", `{"value":1}`, 204)
	err = root.broker.AlterUser(root.Context(), api.AlterUserRequest{Name: "unknown", Delete: true})
	if api.CodeOf(err) != api.CodeUnknownUser {
		root.Errorf("deleting an unknown user: %v", err)
	}
	root.want("GET user-limits", "", 200, "!unknown")
}

func passwordsAreKept(root manager) {
	user := root.add("steady", "", "%2F")
	stored := func() string {
		return fmt.Sprint(inspect.Of(root.broker.Broker).Route.Metadata.Latest().Users["steady"])
	}
	before := stored()
	for _, password := range []string{`"password":"secret"`, `"password_hash":"` + mqadmin.UndisclosedHash + `"`} {
		root.want("PUT users/steady", `{"tags":["a"],`+password+`}`, 204)
		if stored() != before {
			root.Errorf("%s has changed the credentials, and so ends the user's sessions", password)
		}
	}
	root.want("PUT users/steady", `{"tags":"","password_hash":""}`, 204)
	user.connects("/", amqp091.AccessRefused)
	root.want("GET permissions/%2F/steady", "", 200)
}

func definitionsHaveUsers(root manager) {
	root.want("POST definitions", `{"users":[{"name":"migrant","password":"secret","tags":["management"]}],
		"permissions":[{"user":"migrant","vhost":"/","configure":".*","write":".*","read":"(a)\\1"}],
		"topic_permissions":[{"user":"migrant","vhost":"/","exchange":"amq.topic","write":"^{username}$","read":".*"}]}`,
		200, `"permission":1`, `"topic permission":1`, "empty expression")
	migrant := root.as("migrant")
	migrant.want("PUT queues/%2F/not-in-the-file", "{}", 201)
	migrant.want("DELETE queues/%2F/not-in-the-file/contents", "", 401)
	for key, status := range map[string]int{"migrant": 200, "other": 401} {
		migrant.want("POST exchanges/%2F/amq.topic/publish",
			fmt.Sprintf(`{"routing_key":%q,"payload":"","payload_encoding":"string"}`, key), status)
	}
	migrant.want("GET definitions", "", 200, `"users":[]`, `"permissions":[]`)
	exported := root.want("GET definitions", "", 200, `"write":"^{username}$"`, `"name":"migrant"`)
	root.want("POST definitions", exported, 204)
	root.want("GET definitions", "", 200, exported)
	migrant.connects("/", 0)
}

func tenantsKeepTheirUsers(root manager) {
	engine := &tenantstore.Engine{Route: inspect.Of(root.broker.Broker).Route, Secured: true, Now: time.Now}
	tenant, err := engine.Create(root.Context(), tenancy.CreateRequest{Name: "acme", Admin: "owner"})
	must(root.T, err)
	dir := filepath.Join(root.broker.dir, "owner")
	must(root.T, root.broker.authority.IssueClient(dir, "owner@"+string(tenant.Key), time.Hour))
	manager{root.T, root.broker, "", loadTLS(root.T, dir)}.add("deputy", "administrator", "%2F")
	root.want("PUT vhosts/outside", "", 201)
	outsider := root.add("outsider", "administrator", "%2F")

	deputy := root.as("deputy@acme")
	deputy.want("PUT queues/%2F/payments", `{"durable":true}`, 201)
	deputy.want("PUT vhosts/inside", "", 201)
	deputy.want("GET permissions", "", 200, `"user":"deputy","vhost":"inside"`, "!outsider", "!@")
	deputy.want("GET vhosts", "", 200, "!outside")
	deputy.want("PUT permissions/outside/deputy", everything, 400)
	deputy.want("PUT users/owner", `{"password":"secret","tags":""}`, 401)
	deputy.want("DELETE users/outsider", "", 404)

	outsider.want("GET users", "", 200, "!deputy")
	outsider.want("GET queues?columns=vhost", "", 200, "!acme")
	outsider.want("PUT users/"+tenant.Key.Qualify("deputy"), `{"password":"x","tags":""}`, 401)
	outsider.want("PUT users/new@acme", `{"tags":""}`, 400)
	outsider.want("PUT permissions/"+tenant.Key.Qualify("inside")+"/outsider", everything, 400)
	outsider.want("DELETE vhosts/"+tenant.Key.Qualify("inside"), "", 404)
}

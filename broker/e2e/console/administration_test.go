package console

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/client"
)

func init() {
	cases["users, ACLs and quotas"] = testSecurityPages
	cases["confirmations act on their preview"] = testStalePreviews
	cases["schema previews"] = testSchemaPreviews
	cases["backups and jobs"] = testBackupPages
	cases["why: reasons"] = testAccessReasons
	cases["why: page"] = testWhyPage
}

func giveAccount(s suite, name string, edit account.Edit) {
	s.Helper()
	s.ok(mqadmin.Admin{Broker: s.root().broker()}.ChangeUser(s.Context(),
		mqadmin.UserChange{Name: name, Create: true, Edit: edit}))
}

func testSecurityPages(s suite) {
	root, name := s.root(), "adm-<b>evil</b>"
	root.shows(preview("create-user", "user", name), `type="password"`, "Creates user "+name)
	status, _ := root.post("create-user", "user", name, "password", "a", "password-again", "b")
	if status != http.StatusBadRequest {
		s.Errorf("two different passwords: status %d", status)
	}
	root.does("create-user", "user", name, "password", actionSecret, "password-again", actionSecret)
	login, err := client.New([]string{s.b.GRPCAddr()}, client.WithTLSDir(s.user("adm-certificate").tlsDir),
		client.WithUser(name, actionSecret))
	s.must(err)
	defer func() { _ = login.Close() }()
	me, err := login.Admin().ExplainAccess(s.Context(), client.AccessQuestion{Operation: "alter", Resource: "cluster"})
	if err != nil || me.Principal != "User:"+name {
		s.Errorf("the login with the new password: %+v, %v", me, err)
	}

	giveAccount(s, name, account.Edit{Grant: []account.Permission{{VHost: "/", Read: "^adm-"}}})
	root.does("add-acls", "principal", "User:"+name, "operation", "read, write", "topic", "adm-", "prefixed", "1")
	root.does("set-quota", "principal", "User:"+name, "fetch-bytes", "2KiB")
	root.shows("/users?find=adm-", name, `read "^adm-"`, "action=delete-user")
	root.shows("/acls?find=adm-", "User:"+name, "prefixed", "action=delete-acl")
	root.shows("/quotas?find=adm-", "consumer_byte_rate = 2048")
	s.tenant("adm").shows("/users", "!"+name)
	for _, path := range []string{"/users", "/acls", "/quotas", "/tenants", "/backups", "/mirrors"} {
		resp := askHandler(readOnlyConsole(root), http.MethodGet, path, "")
		if resp.Code != http.StatusOK || strings.Contains(resp.Body.String(), "/do?") {
			s.Errorf("%s in read-only mode: status %d:\n%s", path, resp.Code, resp.Body)
		}
	}

	root.shows(preview("delete-user", "user", name), "Keeps 2 ACLs", "Removes the RabbitMQ permission")
	root.does("remove-quota", "principal", "User:"+name)
	root.does("delete-user", "user", name, "remove-acls", "1")
	root.shows("/users?find=adm-", "!"+name)
	root.shows("/acls?find=adm-", "!"+name)
}

func testStalePreviews(s suite) {
	root := s.root()
	refused := func(action string, fields []string, change func()) {
		s.Helper()
		pins := pinsOf(root.shows(preview(action, fields...), confirmationForm))
		change()
		if status, page := root.post(action, slices.Concat(fields, pins)...); status < http.StatusBadRequest {
			s.Errorf("%s after a change: status %d:\n%s", action, status, page)
		}
	}
	topic := []string{"topic", "stale-topic"}
	root.does("create-topic", topic...)
	refused("delete-topic", topic, func() {
		root.does("delete-topic", topic...)
		root.does("create-topic", topic...)
	})
	root.does("delete-topic", topic...)

	tenant := []string{"tenant", "stale"}
	root.does("create-tenant", tenant...)
	refused("delete-tenant", tenant, func() {
		root.does("delete-tenant", tenant...)
		root.does("create-tenant", tenant...)
	})
	root.does("delete-tenant", tenant...)

	root.does("register-schema", "subject", "stale-value", "schema", `"int"`)
	refused("delete-schema", []string{"subject", "stale-value"},
		func() { root.does("register-schema", "subject", "stale-value", "schema", `"long"`) })
	root.shows("/subject?name=stale-value", "Version 2")
}

func testSchemaPreviews(s suite) {
	root := s.root()
	record := func(fields string) []string {
		return []string{"subject", "diff-value", "type", "avro", "schema",
			`{"type":"record","name":"R","doc":"<b>evil</b>","fields":[{"name":"id","type":"int"}` + fields + `]}`}
	}
	root.shows(preview("register-schema", record("")...), "no version to be compatible with")
	root.does("register-schema", record("")...)
	root.shows(preview("register-schema", record("")...), "There is nothing to do", "Version 1 has this schema")
	root.shows(preview("register-schema", record(`,{"name":"note","type":"string"}`)...),
		"The schema is incompatible", `+       "name": "note"`, "!"+confirmationForm)

	compatible := record(`,{"name":"note","type":"string","default":"` + strings.Repeat("x", 100_000) + `"}`)
	form := formOf("register-schema", compatible)
	form.Set("plan", "1")
	if _, page := root.send(http.MethodPost, "/preview", form); !strings.Contains(page, "passes the compatibility") {
		s.Errorf("the preview of a large schema:\n%.3000s", page)
	}
	root.does("register-schema", compatible...)
	root.shows("/subject?name=diff-value&from=2&version=1", "Changes from version 2 to version 1",
		`-       "name": "note"`, "flotilla schema diff")
}

func testBackupPages(s suite) {
	root := s.root()
	job := root.does("create-backup")
	root.shows(job, "Finished after", "Created backup")
	root.shows("/backups", "complete", "action=verify-backup", "Your jobs")
	other := s.user("backup-operator", allow(api.OpAll, api.ResourceCluster, api.ClusterName))
	if status, page := other.get(job); status != http.StatusBadRequest {
		s.Errorf("the job of another user: status %d:\n%s", status, page)
	}
	root.shows(root.does("verify-backup", "backup", "missing"), "Failed after")
	root.shows("/recovery", "never been recovered")
}

func testAccessReasons(s suite) {
	denial := allow(api.OpRead, api.ResourceTopic, "why-secret")
	denial.Permission = api.Deny
	ada := s.user("why-ada", allow(api.OpRead, api.ResourceTopic, "why-*"), denial,
		allow(api.OpWrite, api.ResourceMQTTTopic, "why/%u/#"))
	giveAccount(s, "why-rabbit", account.Edit{Tags: &[]string{"administrator"},
		Grant: []account.Permission{{VHost: "/", Read: "^why-"}}})
	root, owner := s.root(), s.tenant("why")
	for _, c := range []struct {
		asker                         user
		user, operation, name, reason string
	}{
		{root, "", "delete", "why-orders", "super-user"},
		{ada, "", "read", "why-orders", "allow"},
		{ada, "User:why-ada", "describe", "why-orders", "implied"},
		{ada, "", "read", "why-secret", "deny"},
		{root, "why-ada", "write", "why-orders", "no-match"},
		{root, "why-ada", "mqtt-publish", "why/why-ada/state", "allow"},
		{root, "why-ada", "mqtt-publish", "why/other/state", "no-match"},
		{root, "why-ada", "mqtt-subscribe", "$topic/why-secret", "deny"},
		{root, "why-ada", "amqp-consume", "why-jobs", "allow"},
		{root, "why-ada", "amqp-publish", "why-events", "no-match"},
		{root, "why-rabbit", "amqp-consume", "why-jobs", "rabbitmq-permission"},
		{root, "why-rabbit", "read", "why-jobs", "no-match"},
		{root, "why-rabbit", "rabbitmq-admin", "", "rabbitmq-tag"},
		{owner, "", "read", "why-orders", "tenant-administrator"},
		{owner, "why-ada", "read", "why-orders", "no-match"}, // the ACLs of the default tenant do not count
	} {
		e, err := c.asker.client().Admin().ExplainAccess(s.Context(),
			client.AccessQuestion{User: c.user, Operation: c.operation, Resource: "topic", Name: c.name})
		denied := c.reason == "deny" || c.reason == "no-match"
		if err != nil || len(e.Checks) != 1 || e.Checks[0].Reason != c.reason || e.Allowed == denied {
			s.Errorf("%s %s %s: %+v, %v", c.user, c.operation, c.name, e, err)
		}
	}

	checkWhyHidesACLs(s, ada)

	question := client.AccessQuestion{User: "why-ada", Operation: "write", Resource: "topic", Name: "why-orders"}
	e, err := s.admin.ExplainAccess(s.Context(), question)
	s.must(err)
	s.must(s.admin.CreateACLs(s.Context(), *e.Checks[0].Suggestion))
	if may := ada.broker().AuthorizedOperations(api.ResourceTopic, "why-orders"); may&(1<<api.OpWrite) == 0 {
		s.Errorf("the suggestion %+v does not help", e.Checks[0].Suggestion)
	}
	for about, asker := range map[string]user{"why-rabbit": ada, owner.principal.Name: root} {
		question.User = about
		_, err := asker.client().Admin().ExplainAccess(s.Context(), question)
		if !errors.Is(err, client.CodeClusterNotAuthorized) {
			s.Errorf("%s asks about %s: %v", asker.principal, about, err)
		}
	}
}

// checkWhyHidesACLs takes a user who may not list ACLs, and whom one ACL denies to read why-secret.
func checkWhyHidesACLs(s suite, u user) {
	question := client.AccessQuestion{User: u.principal.Name, Operation: "read", Resource: "topic", Name: "why-secret"}
	for want, asker := range []user{u, s.root()} {
		e, err := asker.client().Admin().ExplainAccess(s.Context(), question)
		if err != nil || len(e.Checks) != 1 || len(e.Checks[0].ACLs) != want {
			s.Errorf("%s should see %d ACLs: %+v, %v", asker.principal, want, e, err)
		}
	}
	question.Host = "192.0.2.1"
	_, err := u.client().Admin().ExplainAccess(s.Context(), question)
	if !errors.Is(err, client.CodeClusterNotAuthorized) {
		s.Errorf("a question about another address: %v", err)
	}
}

func testWhyPage(s suite) {
	u := s.user("why-page", allow(api.OpRead, api.ResourceGroup, "why-<b>evil</b>"))
	u.shows("/why", "Check access")
	status, page := u.get("/acls")
	if status != http.StatusForbidden || !strings.Contains(page, "/why?name=kafka-cluster&amp;operation=describe") {
		s.Errorf("a refusal without a link: status %d:\n%s", status, page)
	}
	u.shows("/why?operation=describe&resource=cluster", "Denied for User:why-page",
		"flotilla acl add --principal User:why-page --operation describe --cluster")
	u.shows("/why?operation=describe&resource=group&name=why-%3Cb%3Eevil%3C/b%3E", "Allowed for", "implies this one")
	if status, page := u.get("/why?operation=read&name=a&principal=other"); status != http.StatusForbidden {
		s.Errorf("a question about another user: status %d:\n%s", status, page)
	}
}

package tables

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

const (
	get, head      = http.MethodGet, http.MethodHead
	orders, secret = "/flotilla/tables/orders", "/flotilla/tables/secret"
)

func testWithoutDescribe(s accessSuite) {
	u := s.user("outsider")
	u.lists("flotilla")
	u.allow(api.OpRead, "orders")
	u.lists("flotilla", "orders")
	u.asks(head, secret, http.StatusNotFound)
	hidden := u.asks(get, secret, http.StatusNotFound)
	missing := u.asks(get, "/flotilla/tables/absent", http.StatusNotFound)
	if strings.ReplaceAll(hidden, "secret", "absent") != missing {
		s.Errorf("a hidden table gives %s, and a missing one %s", hidden, missing)
	}
	for _, topic := range []string{"secret", "absent"} {
		_, err := u.admin.DescribeTable(s.Context(), topic)
		u.fails("describe "+topic, err, client.CodeTopicNotAuthorized)
	}
}

func testWithoutRead(s accessSuite) {
	u := s.user("viewer")
	u.allow(api.OpDescribe, "orders")
	u.lists("flotilla", "orders")
	u.asks(head, orders, http.StatusNoContent)
	body := u.asks(get, orders, http.StatusForbidden)
	if strings.Contains(body, "table-uuid") {
		s.Errorf("the refusal has metadata: %s", body)
	}
	u.allow(api.OpRead, "orders")
	body = u.asks(get, orders, http.StatusOK)
	if !strings.Contains(body, "table-uuid") {
		s.Errorf("the response has no metadata: %s", body)
	}
}

func testRevocation(s accessSuite) {
	u := s.user("leaver")
	u.allow(api.OpDescribe, "orders")
	u.allow(api.OpRead, "orders")
	u.asks(get, orders, http.StatusOK)
	u.revoke(api.OpRead, "orders")
	u.asks(get, orders, http.StatusForbidden)
	u.revoke(api.OpDescribe, "orders")
	u.asks(get, orders, http.StatusNotFound)
	u.lists("flotilla")
}

func testResumeAndDrop(s accessSuite) {
	root := s.root()
	root.createTable("scratch")
	for name, permissions := range map[string][]api.Operation{
		"reader":     {api.OpRead, api.OpWrite, api.OpAlter},
		"configurer": {api.OpDescribe, api.OpAlterConfigs},
	} {
		u := s.user(name)
		for _, op := range permissions {
			u.allow(op, "scratch")
		}
		_, err := u.admin.ResumeTable(s.Context(), "scratch")
		u.fails("resume", err, client.CodeTopicNotAuthorized)
		_, err = u.admin.ReconvertTable(s.Context(), "scratch")
		u.fails("reconvert", err, client.CodeTopicNotAuthorized)
		u.fails("drop", u.admin.DropTable(s.Context(), "scratch", false), client.CodeTopicNotAuthorized)
	}
	root.asks(get, "/flotilla/tables/scratch", http.StatusOK)

	u := s.user("keeper")
	u.allow(api.OpAlterConfigs, "scratch")
	u.allow(api.OpRead, "scratch")
	_, err := u.admin.ResumeTable(s.Context(), "scratch")
	s.must(err)
	_, err = u.admin.ReconvertTable(s.Context(), "scratch")
	s.must(err)
	u.allow(api.OpDelete, "scratch")
	s.must(u.admin.DeleteTopic(s.Context(), "scratch"))
	s.must(u.admin.DropTable(s.Context(), "scratch", false))
	u.asks(get, "/flotilla/tables/scratch", http.StatusNotFound)
}

func testSettings(s accessSuite) {
	_, err := s.root().admin.CreateTopic(s.Context(), client.TopicSpec{Name: "salaries", Partitions: 1})
	s.must(err)
	u := s.user("exporter")
	u.allow(api.OpAlterConfigs, "salaries")
	_, err = u.admin.AlterTopic(s.Context(), "salaries", map[string]string{"iceberg.mode": "raw"}, nil)
	u.fails("create a table without Read", err, client.CodeTopicNotAuthorized)
	u.allow(api.OpRead, "salaries")
	_, err = u.admin.AlterTopic(s.Context(), "salaries", map[string]string{"iceberg.subject": "other-value"}, nil)
	u.fails("name a subject without Read", err, client.CodeClusterNotAuthorized)
}

func testPause(s accessSuite) {
	s.root().createTable("pausable")
	u := s.user("pauser")
	u.allow(api.OpRead, "pausable")
	for _, topic := range []string{"pausable", "absent"} {
		_, err := u.admin.PauseTable(s.Context(), topic)
		u.fails("pause "+topic, err, client.CodeTopicNotAuthorized)
	}
	u.allow(api.OpDescribe, "pausable")
	u.allow(api.OpAlterConfigs, "pausable")
	t, err := u.admin.PauseTable(s.Context(), "pausable")
	if err != nil || t.State != "paused" {
		s.Errorf("the table is %+v, %v", t, err)
	}
}

// An operator who ran a command with the tenant's name of the topic would change a table of the default tenant.
func testCommandsForOperator(s accessSuite) {
	owner, prefix := s.tenant("hints")
	owner.createTable("orders")
	own, err := owner.admin.PauseTable(s.Context(), "orders")
	if err != nil || !strings.Contains(own.Reason, "'flotilla table resume orders'") {
		s.Errorf("the tenant sees %+v, %v", own, err)
	}
	seen, err := s.root().admin.DescribeTable(s.Context(), prefix+"orders")
	if err != nil || !strings.Contains(seen.Reason, "'flotilla table resume "+prefix+"orders'") {
		s.Errorf("the operator sees %+v, %v", seen, err)
	}
}

func testTenants(s accessSuite) {
	acme, acmePrefix := s.tenant("acme")
	other, _ := s.tenant("other-co")
	acme.createTable("orders")
	acme.createTable("plans")
	acme.lists("flotilla_acme", "orders", "plans")
	other.lists("flotilla_other_co")
	body := acme.asks(get, "", http.StatusOK)
	if !strings.Contains(body, `[["flotilla_acme"]]`) {
		s.Errorf("the tenant's namespaces are %s", body)
	}
	own := acme.asks(get, "/flotilla_acme/tables/orders", http.StatusOK)
	ofDefault := s.root().asks(get, orders, http.StatusOK)
	if own == ofDefault {
		s.Error("the tenant got the default tenant's table")
	}
	for _, path := range []string{"/flotilla/tables", orders, "/flotilla_acme/tables/secret"} {
		acme.asks(get, path, http.StatusNotFound)
	}

	everything := s.user("everything")
	everything.allow(api.OpAll, "*")
	stored := url.PathEscape(acmePrefix + "plans")
	for _, u := range []user{other, everything} {
		for _, path := range []string{"/flotilla_acme/tables", "/flotilla_acme/tables/plans", "/flotilla/tables/" + stored,
			"/flotilla_other_co/tables/" + stored} {
			u.asks(get, path, http.StatusNotFound)
		}
		if t, err := u.admin.DescribeTable(s.Context(), acmePrefix+"plans"); err == nil {
			s.Errorf("%s sees another tenant's table: %+v", u.name, t)
		}
		_ = u.admin.DropTable(s.Context(), acmePrefix+"plans", false) // the next request shows the outcome
		acme.asks(get, "/flotilla_acme/tables/plans", http.StatusOK)
	}
	_, err := acme.admin.AlterTopic(s.Context(), "plans", map[string]string{"iceberg.subject": "plans"}, nil)
	s.must(err)
}

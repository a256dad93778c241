package tables

import (
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

func named(table string) map[string]string { return map[string]string{"iceberg.table.name": table} }

func (u user) nameTable(topic, table string) error {
	_, err := u.admin.AlterTopic(u.s.Context(), topic, named(table), nil)
	return err
}

// A table's name needs permissions on the topic of that name, whether or not there is one.
func testNames(s accessSuite) {
	u := s.user("namer")
	u.allow(api.OpAll, "mine")
	u.allow(api.OpAll, "new")
	u.createTable("mine")
	s.must(u.nameTable("mine", "mine"))
	s.must(u.nameTable("mine", ""))
	refused := func(table string) {
		s.Helper()
		u.fails("alter a topic to name "+table, u.nameTable("mine", table), client.CodeTopicNotAuthorized)
		_, err := u.admin.CreateTopic(s.Context(), client.TopicSpec{Name: "new", Partitions: 1, Settings: named(table)})
		u.fails("create a topic to name "+table, err, client.CodeTopicNotAuthorized)
	}
	needs := []api.Operation{api.OpCreate, api.OpWrite, api.OpAlterConfigs}
	for _, table := range []string{"secret", "future"} {
		refused(table)
		refused(" " + table + " ")
		for _, op := range needs {
			u.allow(op, table)
		}
		for _, op := range needs {
			u.revoke(op, table)
			refused(table)
			u.allow(op, table)
		}
		s.must(u.nameTable("mine", table))
	}
	u.asks(get, "/flotilla/tables/future", http.StatusNotFound) // the built-in catalog ignores the setting
	u.asks(get, "/flotilla/tables/mine", http.StatusOK)

	u.allowOn(api.OpCreate, api.ResourceCluster, api.ClusterName)
	refused("orders")
	u.allow(api.OpWrite, "orders")
	u.allow(api.OpAlterConfigs, "orders")
	s.must(u.nameTable("mine", "orders"))
}

// The name is checked in the tenant of the topic, whose namespace it is in.
func testNamesOfTenant(s accessSuite) {
	owner, _ := s.tenant("namers")
	_, err := owner.admin.CreateTopic(s.Context(), client.TopicSpec{Name: "eu.plans", Partitions: 1,
		Settings: named("eu_plans")})
	s.must(err)
	s.must(owner.nameTable("eu.plans", "secret"))
}

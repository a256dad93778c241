package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	tablesettings "github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// tablesView is the list of Iceberg tables.
type tablesView struct {
	Pager
	Rows    []tables.Table
	Command string
}

// tableView is the page of one Iceberg table.
type tableView struct {
	tables.Table
	SQLName string
	// NoQueries says why there are no Queries.
	Queries   []tableQuery
	NoQueries string
	// Secured is set if the queries have placeholders for a password and the CA.
	Secured bool
	Command string
}

// CanPause reports whether the page offers to pause the table.
func (v *tableView) CanPause() bool { return canPause(v.Table) }

// tableQuery reads a table with one program.
type tableQuery struct{ Program, Code string }

func tableLink(topic string) string { return link("/table", "topic", topic) }

// HasTable also looks at the readers, because not every user may see the settings.
func (v *topicView) HasTable() bool {
	isTable := func(r readerRow) bool { return r.Kind == readers.IcebergTable }
	mode := map[string]string{tablesettings.ModeKey: setting(v.Settings, tablesettings.ModeKey)}
	return tablesettings.Enabled(mode) || slices.ContainsFunc(v.Readers.Rows, isTable)
}

func tablesPage(q *request) (any, string, error) {
	list, err := tables.ListTables(q.Context(), whole(q.broker))
	if err != nil {
		return nil, "", err
	}
	v := &tablesView{Command: command("table", "list")}
	v.Rows, v.Pager = choose(q, list.Tables, func(t tables.Table) string { return t.Topic })
	return v, "", nil
}

func tablePage(q *request) (any, string, error) {
	topic := q.topicParam("topic")
	t, err := tables.DescribeTable(q.Context(), whole(q.broker), topic)
	if err != nil {
		return nil, topic, err
	}
	list, err := tables.ListTables(q.Context(), whole(q.broker))
	if err != nil {
		return nil, topic, err
	}
	v := &tableView{Table: t, SQLName: sqlName(t), Command: command("table", "describe", topic)}
	switch addr := q.icebergAddr(); {
	case !t.Exists && t.Location != "":
		v.NoQueries = "The table belongs to another cluster or catalog, so this cluster's catalog does not have it."
	case !t.Exists:
		v.NoQueries = "The catalog does not have the table yet."
	case list.External:
		v.NoQueries = "The table is in an external catalog. Connect to that catalog to query it."
	case addr == "":
		v.NoQueries = "This broker does not serve the catalog. Start it with --iceberg-addr to query the table."
	default:
		v.showQueries(q, addr)
	}
	return v, topic, nil
}

// showQueries follows the console's own connection: a user who has logged in needs TLS and a login at the catalog too.
func (v *tableView) showQueries(q *request, addr string) {
	scheme, token := "http://", ""
	if q.who != api.Anonymous {
		scheme, token = "https://", tenancy.LoginName(q.who.Name)+":PASSWORD"
	}
	v.Secured = token != ""
	v.Queries = tableQueries(v.Table, scheme+addr, token)
}

// tableQueries takes an empty token for a catalog without TLS and authentication. Python reads Go's quoted strings.
func tableQueries(t tables.Table, url, token string) []tableQuery {
	duckCA, duckLogin, pythonLogin := "", "AUTHORIZATION_TYPE 'none'", ""
	if token != "" {
		duckCA, duckLogin = "SET ca_cert_file = 'ca.crt';\n", "TOKEN "+sqlQuote(token, "'")
		pythonLogin = fmt.Sprintf(`, token=%q, ssl={"cabundle": "ca.crt"}`, token)
	}
	return []tableQuery{
		{"DuckDB", duckCA + fmt.Sprintf(`ATTACH 'flotilla' AS lake (TYPE iceberg, ENDPOINT %s, %s);
SELECT * FROM lake.%s LIMIT 10;`, sqlQuote(url, "'"), duckLogin, sqlName(t))},
		{"PyIceberg", fmt.Sprintf(`from pyiceberg.catalog import load_catalog
catalog = load_catalog("flotilla", type="rest", uri=%q%s)
print(catalog.load_table((%q, %q)).scan(limit=10).to_arrow())`, url, pythonLogin, t.Namespace, t.Name)},
	}
}

// sqlName always quotes, because a topic's name may have dots and hyphens, or be a keyword.
func sqlName(t tables.Table) string { return sqlQuote(t.Namespace, `"`) + "." + sqlQuote(t.Name, `"`) }

func sqlQuote(text, quote string) string {
	return quote + strings.ReplaceAll(text, quote, quote+quote) + quote
}

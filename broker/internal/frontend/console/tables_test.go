package console

import (
	"context"
	"html"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
)

// fixedTables describes the first table of its list for every topic.
type fixedTables struct {
	api.Broker
	tables.Operations
	list tables.List
}

func (b fixedTables) ListTables(context.Context, tables.ListRequest) (tables.List, error) {
	return b.list, nil
}

func (b fixedTables) DescribeTable(context.Context, tables.Ref) (tables.Table, error) {
	return b.list.Tables[0], nil
}

func TestTablePages(t *testing.T) {
	stopped := []tables.Table{{Topic: "eu.orders", Namespace: "flotilla", Name: "eu.orders", Exists: true,
		State: tables.Stopped, Reason: "<i>reason", LastError: "<i>error", Rows: 1, Lag: -1}}
	const one, addr = "/table?topic=eu.orders", "127.0.0.1:8181"
	for _, c := range []struct {
		path, addr string
		list       tables.List
		// A word that begins with "!" must be absent.
		words []string
	}{
		{"/tables", "", tables.List{}, []string{"--set iceberg.mode=schema"}},
		{"/tables", "", tables.List{Tables: stopped}, []string{one, `"tag bad">stopped`, "never"}},
		{one, addr, tables.List{Tables: stopped}, []string{"<i>reason", "<i>error", "<b>1 row</b>", "resume-table",
			"ENDPOINT 'http://127.0.0.1:8181', AUTHORIZATION_TYPE 'none'", `lake."flotilla"."eu.orders"`,
			`load_table(("flotilla", "eu.orders"))`, "!PASSWORD", "!ca.crt", "!pause-table"}},
		{one, "", tables.List{Tables: stopped}, []string{"--iceberg-addr", "!ATTACH"}},
		{one, addr, tables.List{Tables: stopped, External: true}, []string{"external catalog", "!ATTACH"}},
		{one, addr, tables.List{Tables: []tables.Table{{Topic: "eu.orders", State: tables.Starting}}},
			[]string{"does not have the table yet", "!ATTACH", "!resume-table", "pause-table", "drop-table"}},
		{one, addr, tables.List{Tables: []tables.Table{{Topic: "eu.orders", State: tables.Detached, Location: "s3://old"}}},
			[]string{"another cluster or catalog", "!the table yet", "!ATTACH", "!resume-table", "!pause-table"}},
	} {
		console := New(Options{Mode: Full, Access: func(api.Caller) api.Broker { return fixedTables{list: c.list} }})
		console.icebergAddr = func() string { return c.addr }
		w := httptest.NewRecorder()
		console.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+c.path, nil))
		page := w.Body.String()
		if w.Code != http.StatusOK || strings.Contains(page, "<i>reason") || strings.Contains(page, "<i>error") {
			t.Fatalf("%s has failed, or has text as markup: status %d:\n%s", c.path, w.Code, page)
		}
		for _, word := range c.words {
			bare, absent := strings.CutPrefix(word, "!")
			if strings.Contains(html.UnescapeString(page), bare) == absent {
				t.Errorf("%s: want %q in:\n%s", c.path, word, page)
			}
		}
	}
}

func TestTableQueriesQuoteNames(t *testing.T) {
	queries := tableQueries(tables.Table{Namespace: "lake", Name: `a"b`}, "https://127.0.0.1:1", `o'"x:PASSWORD`)
	for i, words := range [][]string{{`TOKEN 'o''"x:PASSWORD'`, `"lake"."a""b"`}, {`token="o'\"x:PASSWORD"`, `"a\"b"`}} {
		for _, word := range words {
			if !strings.Contains(queries[i].Code, word) {
				t.Errorf("want %s in:\n%s", word, queries[i].Code)
			}
		}
	}
}

func TestSecuredTableQueriesTrustTheCA(t *testing.T) {
	queries := tableQueries(tables.Table{Namespace: "flotilla", Name: "orders"}, "https://127.0.0.1:1", "ada:PASSWORD")
	for i, want := range []string{"SET ca_cert_file = 'ca.crt';\nATTACH ",
		`token="ada:PASSWORD", ssl={"cabundle": "ca.crt"})`} {
		if !strings.Contains(queries[i].Code, want) {
			t.Errorf("want %s in:\n%s", want, queries[i].Code)
		}
	}
}

package console

import (
	"fmt"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

func init() { cases["tables"] = testTables }

// createTable makes a topic with one record, and waits until its table has the row.
func createTable(s suite, owner user, topic string) {
	s.Helper()
	cl := owner.client()
	s.ok(cl.Admin().CreateTopic(s.Context(), client.TopicSpec{Name: topic, Partitions: 1,
		Settings: map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "100"}}))
	producer, err := cl.NewProducer()
	s.must(err)
	s.must(producer.Produce(s.Context(), &client.Record{Topic: topic, Value: []byte("v")}))
	s.must(producer.Close(s.Context()))
	s.c.Eventually("the row in the table", func() error {
		t, err := cl.Admin().DescribeTable(s.Context(), topic)
		if err == nil && t.Rows != 1 {
			return fmt.Errorf("the table is %+v", t)
		}
		return err
	})
}

func testTables(s suite) {
	const page = "/table?topic=lake-orders"
	root := s.root()
	createTable(s, root, "lake-orders")
	root.shows("/tables", page, "running")
	root.shows("/topic?name=lake-orders", page, "Iceberg table")
	root.shows("/reader?topic=lake-orders&kind=iceberg-table&name=lake-orders", page, "pause-reader", "!reset-reader",
		"!<h2>Clients")
	root.shows(page, "<b>1 row</b>", "lag <b>0</b>", `lake."flotilla"."lake-orders"`, "file://",
		"ENDPOINT 'https://"+s.b.Addr("iceberg")+"', TOKEN 'broker-1:PASSWORD'", "drop-table", "!resume-table",
		"SET ca_cert_file = 'ca.crt';", `ssl={"cabundle": "ca.crt"}`, "pause-table")
	root.shows(preview("pause-table", "topic", "lake-orders"), "its topic grows", "flotilla table pause lake-orders")
	root.does("pause-table", "topic", "lake-orders")
	root.shows(page, `"tag bad">paused`, "resume-table", "!pause-table")
	root.does("resume-table", "topic", "lake-orders")
	root.shows(page, "pause-table", "!resume-table")
	root.shows(preview("drop-table", "topic", "lake-orders"), "with 1 row", "A new table then begins",
		"flotilla table delete lake-orders")

	s.user("lake-viewer", allow(api.OpDescribe, api.ResourceTopic, "lake-orders")).shows("/topic?name=lake-orders", page)
	outsider := s.user("lake-outsider")
	outsider.shows("/tables", "--set iceberg.mode=schema", "!lake-orders")
	status, body := outsider.get(page)
	if status != http.StatusForbidden {
		s.Errorf("a table without ACLs: status %d:\n%s", status, body)
	}

	owner := s.tenant("lake")
	createTable(s, owner, "lake-own")
	owner.shows("/tables", "/table?topic=lake-own", "!lake-orders")
	owner.shows("/table?topic=lake-own", `lake."flotilla_lake"."lake-own"`, "TOKEN 'owner@lake:PASSWORD'")
}

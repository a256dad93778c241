package tables

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// The subject is that of RecordNameStrategy, and no record has the version that removes the field.
func TestAReusedProtobufNumberIsANewField(t *testing.T) {
	t.Parallel()
	c := &connector{startWithColumns(t), converter{format: schema.Protobuf}}
	c.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema)...)
	order := func(field, value string) *client.Record {
		return pair("", c.encode("Order", `syntax = "proto3"; message Order { int32 id = 1; `+field+` }`, value))
	}
	first, renamed := order("int32 cost = 2;", `{"cost":1}`), order("int32 price = 2;", `{"price":2}`)
	order("", `{}`)
	c.send(first, renamed, order("int32 weight = 2;", `{"weight":3}`), order("int32 price = 2;", `{"price":4}`))
	c.awaitColumns("t", "cost price weight", "1 - -", "2 2 -", "- - 3", "4 4 -")
}

func TestAnUpsertTableStoresNoTimestampAsAnInteger(t *testing.T) {
	t.Parallel()
	s := startWithColumns(t)
	s.c.CreateTopic("t", 1, 1, tableSettings(settings.Schema, settings.UpsertKey, "true")...)
	s.send(pair("a", embedded(`{"field":"at","type":"int64"}`, `{"at":5}`)),
		pair("b", embedded(`{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}`, `{"at":5000000}`)))
	s.awaitColumns("t", "at", "5", "- !")
	s.awaitLastError("t", "has the type long, and the schema has timestamp")
}

package httpapi_test

import (
	"strings"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

func imports(c caller) {
	path := c.create("imported", 3, `"retention.ms":-1`)
	export := func(partition int32, records ...record.Record) string {
		var lines []byte
		for _, r := range records {
			lines = replay.AppendJSON(lines, "other", partition, r)
		}
		return string(lines)
	}
	tombstone := record.Record{Key: []byte("ada"), Timestamp: 1700000000123} // the key belongs in partition 2
	body := export(1, tombstone, record.Record{Offset: 1, Key: []byte{}, Value: []byte{0xff},
		Headers: []record.HeaderField{{Key: "h", Value: []byte{0xfe}}, {Key: "i"}, {Key: "h", Value: []byte{}}}})
	c.want("POST "+path+"?keep_partitions=true", body, 200, `"stored":2`)
	c.want("GET "+path+"?partition=1", "", 200, `"timestamp":1700000000123,"key":"ada","value":null`,
		`"timestamp":0,"key":"","value_base64":"/w==","headers":[{"name":"h","value_base64":"/g=="},`+
			`{"name":"i","value":null},{"name":"h","value":""}]`)
	c.want("POST "+path, export(7, tombstone), 200, `"partition":2`)
	c.want("POST "+path+"?keep_partitions=true", body+export(7, tombstone), 400, `"line":3`, `"field":"partition"`)
	c.want("POST "+path+"?keep_partitions=true&partition=0", body, 400, "differs")
	c.want("POST "+path, `{"timestampMs":1,"value":"","headers":[{}`+strings.Repeat(",{}", 10_000)+"]}", 400, "entries")
	c.want("POST "+path, `{"timestampMs":1,"city":"Oslo"}`, 400, "format=values")

	c.want("GET "+path+"?offset=1@1", "", 200, `[{"partition":1,"offset":1,`)
	c.want("GET "+path+"?offset=1@1&partition=0", "", 400, `"field":"offset"`)
	c.want("GET "+path+"?offset=3@0", "", 400, `"field":"partition"`)
	importWarnings(c)
}

func importWarnings(c caller) {
	path := c.create("warned", 3, `"retention.ms":-1,"max.message.bytes":2000`)
	large := `{"timestampMs":1,"value":"` + strings.Repeat("x", 5000) + `"}`
	c.want("POST "+path+"?partition=0", `{"value":"a"}`+large+`{"value":"b"}`, 200, `"stored":3}`)
	c.want("GET "+path+"?offset=0@1", "", 200, `xxx","headers":[]},{"partition":0,"offset":2,`)

	const seconds = `{"value":"s","timestamp":1769871845}`
	c.want("POST "+path+"?partition=1", seconds+`{"value":"s","timestamp":1769871845,"offset":0}`, 200, "Unix seconds")
	c.want("GET "+path+"?partition=1", "", 200, `"offset":0,"timestamp":1769871845000,`, `"timestamp":1769871845,`)
	c.want("GET "+path+"?partition=1&time=1769871846", "", 200, `"records":[]`, "Unix seconds")
	c.want(c.v3("warned"), `{"timestamp":1769871845}`, 200, "2026-01-31T15:04:05.000Z")
	c.want("POST "+path, `{"timestampMs":-5,"value":""}`, 400, "before 1970")
	c.want("POST "+path, `{"timestampMs":1,"value":"","valueDecoded":{"data":1}}`, 200, "valueDecoded are ignored")

	const kcat = `{"topic":"warned","partition":1,"offset":0,"ts":5,"key":"ada","payload":"v"}`
	c.want("POST "+path, kcat, 200, "exported from partition 1 and goes to partition 2")
	c.want("POST "+path+"?keep_partitions=true", kcat, 200, `"stored":1}`)

	const old = `{"value":"","timestamp":"2020-12-30 01:50:00Z"}`
	path = c.create("expiring", 1, `"key.index":"true"`)
	c.want("POST "+path, `{"value":""}`, 200, `"stored":1}`)
	c.with("If-None-Match", "*").want("POST /v1/topics/expiring/keys/k/records", old, 200, "retention.ms")
	for _, body := range []string{old, kcat} {
		c.want("POST "+path, body, 200, "older than the topic's retention.ms")
	}
}

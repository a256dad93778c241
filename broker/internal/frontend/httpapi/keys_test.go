package httpapi_test

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

func byKey(c caller) {
	plain := c.create("keyed", 1, `"key.index":true,"max.message.bytes":2000`)
	const keys, event = "/v1/topics/keyed/keys/", `{"value":"x"}` + "\n"
	const post = "POST " + keys + "a/records"
	first := c.with("If-None-Match", "*")
	c.want("GET "+keys+"a", "", 404, "KEY_NOT_FOUND")
	c.with("If-Match", `"0"`).want(post, event, 412, `"last_offset":-1`, `"outcome":"failed"`)
	first.want(post, `{"value":""}{"value":null}`, 200, `"last_offset":1`)
	repeatable := c.with("If-Match", `"1"`)
	repeatable.header.Set("Idempotency-Key", "one")
	for id := api.BrokerID(1); id <= 3; id++ {
		repeatable.at(id).want(post, event+event, 200, `"last_offset":3`, fmt.Sprint(`"duplicate":`, id > 1))
		first.at(id).want(post, event, 412, "KEY_CONFLICT", `"last_offset":3`)
		c.at(id).want("GET "+keys+"a/records?max=2", "", 200, `"value":""`, `"value":null`, `"more":true`)
	}
	repeatable.want(post, event+`{"value":"other"}`, 422, "belongs to other records", `"outcome":"failed"`)
	repeatable.header.Set("Idempotency-Key", "another")
	repeatable.want(post, event+event, 412)

	c.want(post, event, 428)
	for _, bad := range []string{"*", `W/"3"`, `"2", "3"`, `""`, "-2"} {
		c.with("If-Match", bad).want(post, event, 400, `"field":"If-Match"`)
	}
	current := c.with("If-Match", "3")
	current.want("POST "+plain, event, 400, `"field":"If-Match"`)
	current.want(post, event+`{"key":"b","value":1}`, 422, `"line":2`)
	current.want(post, strings.Repeat(event, 300), 413, "one batch")
	current.want(post+"?partition=1", event, 404)
	current.want(post+"?key_encoding=base64url", event, 400, `"field":"key"`)
	resp, err := c.with("If-None-Match", `"3"`).open("GET "+keys+"a", nil)
	c.must(err)
	if c.must(resp.Body.Close()); resp.StatusCode != 304 || resp.Header.Get("ETag") != `"3"` {
		c.Errorf("an unchanged key: %s, %v", resp.Status, resp.Header)
	}
	for i, key := range []string{"a/records", "/", ".", "..", "a b+c", "100%", "?#", "ü", "\x00\xff"} {
		first.want("POST "+keys+url.PathEscape(key)+"/records", event, 200)
		c.want("GET "+keys+base64.URLEncoding.EncodeToString([]byte(key))+"?key_encoding=base64url", "", 200,
			fmt.Sprintf(`"offset":%d,`, 4+i))
	}
	c.create("unkeyed", 1, "")
	c.want("GET /v1/topics/unkeyed/keys/a", "", 400, "NO_KEY_INDEX")
	crc := c.create("crc", 3, `"key.index":true,"key.index.partitioner":"crc32"`)
	for i := range 6 {
		c.want("POST "+crc, fmt.Sprintf(`{"key":%d,"value":1}`, i), 200)
		c.want(fmt.Sprint("GET /v1/topics/crc/keys/", i), "", 200)
	}
}

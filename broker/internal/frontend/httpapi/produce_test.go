package httpapi_test

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
)

func produce(c caller) {
	path := c.create("bulk", 3, `"max.message.bytes":2000`)
	// Kafka's murmur2 hashes these keys to -973932308, -790332482 and 479470107.
	keys, partitions := []string{"21", "foobar", "abc", "ada"}, []int32{1173551340 % 3, 1357151166 % 3, 479470107 % 3, 2}
	var body strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&body, "{\"key\":%q,\"value\":%d}\r\n", keys[i%4], i)
	}
	next := map[int32]int{}
	a := c.with("Content-Encoding", "gzip").want("POST "+path, compress(body.String()), 200, `"stored":2000`)
	for _, b := range a.Batches {
		stored := c.cluster.ReadAll("bulk", b.Partition)
		for i, index := range b.Indexes {
			if string(stored[b.Offset+i].Value) != strconv.Itoa(index) || b.Partition != partitions[index%4] ||
				b.Offset+i != next[b.Partition] {
				c.Fatalf("record %d is reported at %d/%d", index, b.Partition, b.Offset+i)
			}
			next[b.Partition]++
		}
	}
	for i, id := range c.cluster.Running() {
		call := fmt.Sprintf("POST %s?partition=1&expected_offset=%d", path, next[1]+i)
		c.at(id).want(call, `{"value":1}`, 200)
		c.at(id).want(call, `{"value":1}`, 409, fmt.Sprintf(`"end_offset":%d`, next[1]+i+1))
	}
}

// rejections has the leader refuse one record, while other requests share its batches.
func rejections(c caller) {
	path := c.create("compacted", 1, `"cleanup.policy":"compact","max.message.bytes":2000`)
	large := `{"key":"k","value":"` + strings.Repeat("x", 1500) + "\"}\n"
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			c := c.at(api.BrokerID(1 + i%3))
			c.want("POST "+path, large+large+"{\"value\":1}\n"+large, 422, `"line":3`, `"stored":1`, "needs a key")
			c.want("POST "+path, `{"key":"k","value":1}`, 200)
		})
	}
	wg.Wait()
	c.want("GET /v1/topics/compacted", "", 200, `"end_offset":24`)
}

// failover cuts off and then crashes a leader. Each record must be stored once, at the offset that was reported.
func failover(c caller) {
	path := c.create("failover", 1, "")
	c.cluster.AwaitPreferred("failover")
	leader := c.cluster.Leader("failover", 0)
	c = c.at(1 + leader%3)
	var wg sync.WaitGroup
	var sent atomic.Int64
	var reported sync.Map
	ctx, stop := context.WithCancel(c.Context())
	defer stop()
	for range 8 {
		wg.Go(func() {
			for ctx.Err() == nil && !c.Failed() {
				value := fmt.Sprint(sent.Add(1))
				for _, b := range c.want("POST "+path+"?format=values", value, 200).Batches {
					reported.Store(b.Offset, value)
				}
			}
		})
	}
	var seen []string
	cursor := c.want("GET "+path+"?offset=0&max=1&wait_ms=30000", "", 200).Cursor[:8] + "_0-0"
	follow := func(more int64) {
		for goal := int(sent.Load() + more); len(seen) < goal && !c.Failed(); {
			a := c.want("GET "+path+"?wait_ms=30000&cursor="+cursor, "", 200)
			cursor = a.Cursor
			for _, r := range a.Records {
				seen = append(seen, r.Value)
			}
		}
	}
	for _, fault := range []func(api.BrokerID){c.cluster.Isolate, c.cluster.Heal, c.cluster.Crash} {
		fault(leader)
		follow(100)
	}
	stop()
	wg.Wait()
	follow(0)
	for offset, value := range seen {
		if want, _ := reported.Load(offset); value != want {
			c.Fatalf("offset %d has %s, and was reported for %v", offset, value, want)
		}
	}
	c.want("GET /v1/topics/failover", "", 200, fmt.Sprintf(`"end_offset":%d,`, sent.Load()))
}

func (c caller) v3(topic string) string {
	return "POST /kafka/v3/clusters/" + c.cluster.Broker(1).Metadata(nil).ClusterID + "/topics/" + topic + "/records"
}

func restV3(c caller) {
	path, call := c.create("v3", 1, ""), c.v3("v3")
	const good, bad = `{"value":{"type":"STRING","data":"s"}}`, `{"value":{"type":"BINARY","data":"!"}}`
	c.want(call, `{"partition_id":0,"headers":[{"name":"h","value":"YQ=="}],"key":{"type":"BINARY","data":"/w=="},
		"value":{"type":"JSON","data":{"a": 1}},"timestamp":"2021-02-05T19:14:42Z"}`, 200,
		`"value":{"size":7,"type":"JSON"}`)
	c.want("GET "+path, "", 200,
		`"timestamp":1612552482000,"key_base64":"/w==","value":"{\"a\":1}","headers":[{"name":"h","value":"a"}]`)
	c.want(call, bad, 400, `"error_code":400`, `"field":"value.data"`)
	c.want(call, good+bad+good, 200, `"offset":1`, `"error_code":400`, `"offset":2`)

	rest, w := io.Pipe()
	defer w.Close()
	resp, err := c.open(call, io.MultiReader(strings.NewReader("\ufeff"+good), rest))
	c.must(err)
	defer resp.Body.Close()
	reports := bufio.NewScanner(resp.Body)
	c.await(reports, `"offset":3`)
	for _, step := range [][2]string{
		{bad, "value.data"}, {strings.Repeat(good, 600), `"offset":603`}, {"{]", "line 4: invalid JSON"},
	} {
		_, err = io.WriteString(w, "\n"+step[0])
		c.must(err)
		c.await(reports, step[1])
	}
}

func schemasV3(c caller) {
	for i, s := range []struct{ kind, text, payload string }{
		{"AVRO", `{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`, "\x06"},
		{"PROTOBUF", `syntax = "proto3"; message R { int32 n = 1; }`, "\x00\x08\x03"},
		{"JSONSCHEMA", `{"title":"R","type":"object","properties":{"n":{"type":"integer"}}}`, `{"n":3}`},
	} {
		c.create(s.kind, 1, "")
		given := fmt.Sprintf(`"type":%q,"schema":%q,`, s.kind, s.text)
		for _, choice := range []string{given, "", `"schema_version":1,`, fmt.Sprintf(`"schema_id":%d,`, i+1)} {
			c.want(c.v3(s.kind), `{"value":{`+choice+`"data":{"n":3}}}`, 200, `"schema_version":1`, s.kind+"-value")
		}
		c.want(c.v3(s.kind), `{"value":{`+given+`"subject_name_strategy":"TOPIC_RECORD_NAME","data":{"n":3}}}`, 200,
			s.kind+"-R")
		c.want(c.v3(s.kind), `{"value":{"data":{"n":"x"}}}`, 400, `"field":"value.data"`)
		c.want(c.v3(s.kind), `{"key":{"data":1}}`, 400, s.kind+"-key")
		for _, r := range c.cluster.ReadAll(s.kind, 0) {
			if want := string([]byte{0, 0, 0, 0, byte(i + 1)}) + s.payload; string(r.Value) != want {
				c.Errorf("%s: stored %q, want %q", s.kind, r.Value, want)
			}
		}
	}

	c.create("decimals", 1, "")
	value := func(data string) string {
		return fmt.Sprintf(`{"value":{"type":"AVRO","schema":%q,"data":%s}}`,
			`{"type":"bytes","logicalType":"decimal","precision":18,"scale":2}`, data)
	}
	c.want(c.v3("decimals"), value(`"12.34"`), 400, "without quotes")
	c.want(c.v3("decimals")+"?readable=yes", value(`12.34`), 400, "readable")
	c.want(c.v3("decimals")+"?readable=true", value(`"12.34"`), 200)
	c.want(c.v3("decimals"), value(`12.34`), 200)
	c.want(c.v3("decimals"), value(`"\u0004Ò"`), 200, `"offset":2`)
	for _, r := range c.cluster.ReadAll("decimals", 0) {
		if string(r.Value[5:]) != "\x04\x04\xd2" {
			c.Errorf("12.34 is stored as %q", r.Value)
		}
	}
}

func validation(c caller) {
	path := c.create("validated", 1, `"confluent.value.schema.validation":true`)
	c.want(c.v3("validated"), `{"value":{"type":"AVRO","schema":"\"int\"","data":3}}`, 200)
	good := fmt.Sprintf("{\"value_base64\":%q}\n",
		base64.StdEncoding.EncodeToString(c.cluster.ReadAll("validated", 0)[0].Value))
	for _, id := range c.cluster.Running() {
		c.at(id).want("POST "+path, good+"\n"+`{"value":"plain"}`, 422, `"line":3`, `"index":1`, `"stored":0`)
		c.at(id).want("POST "+path, good, 200)
	}
}

// secondsTimestamps checks that no route acknowledges a record that retention deletes because of its timestamp's unit.
func secondsTimestamps(c caller) {
	const seconds = `{"key":"k","value":1,"timestamp":17984000}`
	path := c.create("seconds", 1, `"key.index":"true"`)
	c.want("POST "+path, `{"key":"k","value":0}`+"\n"+seconds, 400, `"line":2`, "in milliseconds", "1970-01-01")
	c.with("If-None-Match", "*").want("POST /v1/topics/seconds/keys/k/records", seconds, 400, "in milliseconds")
	c.want(c.v3("seconds"), `{"timestamp":17984000}`, 400, "in milliseconds")
	c.want("GET /v1/topics/seconds", "", 200, `"end_offset":0`)

	for i, settings := range []string{
		`"retention.ms":-1`, `"cleanup.policy":"compact"`, `"message.timestamp.type":"LogAppendTime"`,
	} {
		c.want("POST "+c.create(fmt.Sprint("seconds-", i), 1, settings), seconds, 200, `"stored":1`)
	}
}

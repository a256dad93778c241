package kinesis

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
)

func TestTimes(t *testing.T) {
	const at millis = 1_700_000_000_001
	for e, forms := range map[*encoding][]string{
		jsonEncoding: {"1700000000.001", "1.700000000001E9", "1700000000.001999"},
		cborEncoding: {"\xc1\x1b\x00\x00\x01\x8b\xcf\xe5\x68\x01", "\x1b\x00\x00\x01\x8b\xcf\xe5\x68\x01"},
	} {
		if got, err := e.marshal(at); err != nil || string(got) != forms[0] {
			t.Errorf("encoded as %q, %v", got, err)
		}
		for _, form := range forms {
			var got millis
			if err := e.unmarshal([]byte(form), &got); err != nil || got != at {
				t.Errorf("%q decoded as %d, %v", form, got, err)
			}
		}
	}
}

func TestStoredFormats(t *testing.T) {
	s := &streams.Stream{Table: &shard.Table{CreatedMs: 1_700_000_000_001}}
	if got := sequenceOf(s, 7, 21); got != "4"+"001700000000001"+"00000000000000000007"+"00000000000000000043" {
		t.Error(got)
	}
	w := consumerKind.Put("a", resource{map[string]string{"k": "v"}, []string{"m"}, 1, "r"})
	if string(w.Value) != `{"tags":{"k":"v"},"metrics":["m"],"created_ms":1,"request":"r"}` {
		t.Errorf("%s", w.Value)
	}
}

func TestTokens(t *testing.T) {
	want := token{Use: forRecords, Issued: 1, Stream: strings.Repeat("x", 249), Shard: 1 << 40, Offset: 1 << 60}
	text := want.encode(1)
	if got, err := parseToken(text, forRecords, 300_001); err != nil || got != want || len(text) > 512 {
		t.Errorf("%s: %+v, %v", text, got, err)
	}
	for _, printed := range []string{`"` + text + `"`, `"` + text + "\"\r\n"} {
		if got, err := parseToken(printed, forRecords, 1); err != nil || got != want {
			t.Errorf("as the CLI prints it, %q: %+v, %v", printed, got, err)
		}
	}
	if _, err := parseToken(text, forRecords, 300_002); kindOf(err) != expiredIterator {
		t.Errorf("after five minutes: %v", err)
	}
	if _, err := parseToken(text, forShards, 1); kindOf(err) != invalidArgument {
		t.Errorf("as a NextToken: %v", err)
	}
}

func TestShardFilters(t *testing.T) {
	table := &shard.Table{Shards: []shard.Shard{ // 0 has expired
		{ID: 1, Parents: []shard.ID{0}, Closed: true, ClosedMs: 20},
		{ID: 2, Parents: []shard.ID{0}, Closed: true, ClosedMs: 20},
		{ID: 3, Parents: []shard.ID{1, 2}, Closed: true, ClosedMs: 30},
		{ID: 4, Parents: []shard.ID{3}}, {ID: 5, Parents: []shard.ID{3}},
	}}
	for f, want := range map[shardFilter][]shard.ID{
		{Type: "FROM_TRIM_HORIZON"}:                          {1, 2, 3, 4, 5},
		{Type: "AT_TRIM_HORIZON"}:                            {1, 2},
		{Type: "AT_LATEST"}:                                  {4, 5},
		{Type: "AT_TIMESTAMP", Timestamp: new(millis(20))}:   {1, 2},
		{Type: "AT_TIMESTAMP", Timestamp: new(millis(21))}:   {3},
		{Type: "FROM_TIMESTAMP", Timestamp: new(millis(21))}: {3, 4, 5},
	} {
		if got := each(f.apply(table), func(sh shard.Shard) shard.ID { return sh.ID }); !slices.Equal(got, want) {
			t.Errorf("%s %d: %d, want %d", f.Type, value(f.Timestamp), got, want)
		}
	}
}

func FuzzRequest(f *testing.F) {
	for _, e := range []*encoding{jsonEncoding, cborEncoding} {
		seed, _ := e.marshal(object{"StreamName": "a", "Tags": object{"k": "v"}, "Limit": 1,
			"Records":     []object{{"Data": []byte("x"), "PartitionKey": "k", "ExplicitHashKey": "1"}},
			"ShardFilter": object{"Type": "AT_TIMESTAMP", "Timestamp": millis(1)}})
		if _, err := operations["PutRecords"].parse(e, seed); err != nil {
			f.Fatal(err)
		}
		f.Add(e.contentType, seed)
	}
	f.Fuzz(func(t *testing.T, contentType string, body []byte) {
		for name, op := range operations {
			_, err := op.parse(encodingOf(contentType), body)
			if err != nil && (kindOf(err).retriable() || len(err.Error()) > 1024) {
				t.Errorf("%s: %s: %v", name, kindOf(err), err)
			}
		}
	})
}

func FuzzToken(f *testing.F) {
	seed, _ := cborEncoder.Marshal(token{Use: forShards, Filter: &shardFilter{Timestamp: new(millis(1))}})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		b = append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)), b...)
		if first, err := parseToken(strictBase64.EncodeToString(b), forShards, 0); err == nil {
			again, err := parseToken(first.encode(first.Issued), forShards, 0)
			if err != nil || !reflect.DeepEqual(again, first) {
				t.Errorf("%+v became %+v, %v", first, again, err)
			}
		}
	})
}

func FuzzSequence(f *testing.F) {
	f.Add(sequence{1, 2, math.MaxInt64}.String())
	f.Add("4" + strings.Repeat("9", 55))
	f.Fuzz(func(t *testing.T, text string) {
		if q, ok := parseSequence(text); ok && (q.shard < 0 || q.at() < 0 || q.after() < q.at()) {
			t.Errorf("%s is %#v", text, q)
		}
	})
}

const usualPut = `{"StreamName": "s", ` +
	`"Records": [{"Data":"aGk=","PartitionKey":"é"},{"Data":"","ExplicitHashKey":"1"}]}`

func checkPutScanner(t *testing.T, body []byte) {
	var want putRecordsRequest
	if got, ok := scanPutRecords(body); ok && (json.Unmarshal(body, &want) != nil || !reflect.DeepEqual(got, want)) {
		t.Errorf("%q: %+v, want %+v", body, got, want)
	}
}

func TestPutScannerAgreesWithTheJSONDecoder(t *testing.T) {
	if _, ok := scanPutRecords([]byte(usualPut)); !ok {
		t.Fatal("the scanner gave up on a usual request")
	}
	for i := range len(usualPut) + 1 {
		for _, extra := range []string{" ", "\n", ",", `\"`, `\u0041`, "\xff", `"Records":[{"PartitionKey":"k"}],`} {
			checkPutScanner(t, []byte(usualPut[:i]+extra+usualPut[i:]))
		}
	}
}

func FuzzPutScanner(f *testing.F) {
	f.Add([]byte(usualPut))
	f.Add([]byte(`{"Records":[{"PartitionKey":"\u0041\"","Data":null}],"StreamARN":"a"}`))
	f.Fuzz(checkPutScanner)
}

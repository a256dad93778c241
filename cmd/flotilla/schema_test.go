package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func (r testRegistry) cli(command, stdin string, code int, want string) {
	r.Helper()
	got := runCLI(r.T, stdin, append(strings.Fields(command), r.flags...)...)
	if got.code != code || !strings.Contains(got.stdout+got.stderr, want) {
		r.Errorf("%s: got %#v, want code %d and %q", command, got, code, want)
	}
}

func TestSchemaCommands(t *testing.T) {
	t.Parallel()
	r := startRegistry(t, "")
	r.cli("schema check o -", orderV1, cli.ExitOK, "compatible")
	r.cli("schema register o -", orderV1, cli.ExitOK, "registered: o version 1 has ID 1")
	r.cli("schema register o -", orderV1, cli.ExitOK, "nothing changed: o version 1 has ID 1")
	r.cli("schema check o -", orderBroken, cli.ExitRefused, "total")
	r.cli("schema register o -", orderBroken, cli.ExitRefused, "total")
	windows := strings.ReplaceAll(orderV2, ",", ",\r\n")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)
	r.must(err)
	for _, saved := range []string{orderV2, cli.ByteOrderMark + windows, wide} {
		r.cli("schema register o -", saved, cli.ExitOK, "o version 2 has ID 2")
	}
	for _, mark := range []string{"", cli.ByteOrderMark} {
		r.cli("schema register o -", mark+strings.ReplaceAll(windows, "é", "\xe9"), cli.ExitUsage, "line 7 is not UTF-8")
	}
	r.cli("schema register o -", "{\n,", cli.ExitUsage, "line 2")
	r.cli("schema register k -", `{"type":"string"}`, cli.ExitUsage, "--type")
	r.cli("schema register k - --type avro", `"string"`, cli.ExitOK, "ID 3")
	r.cli("schema register l - --type avro --reference Order=o:1", orderList, cli.ExitOK, "ID 4")
	r.cli("schema register p - --type protobuf", "syntax='proto3'; // A\rmessage A {} message B { int32 b = 1; }",
		cli.ExitOK, "ID 5")
	r.cli("schema list -o json", "", cli.ExitOK, `{"subject":"o","version":2,"id":2,"schemaType":"AVRO"}`)
	r.cli("schema get o --version 1", "", cli.ExitOK, orderV1+"\n")
	r.cli("schema get --id 4 -o json", "", cli.ExitOK, `"subject":"o"`)
	r.cli("schema get other", "", cli.ExitNotFound, "other")
	r.cli("schema config o --compatibility full", "", cli.ExitOK, "FULL")

	r.cli("topic create t --partitions 1 --replication-factor 1", "", cli.ExitOK, "")
	r.cli("produce t --value-subject o --key-subject k --key-json note", "{\"id\":1,\"note\":\"7\"}\r\n\r\n", cli.ExitOK,
		"")
	r.cli("produce t --value-subject l", "[{\"id\":2}]\n\n[{\"id\":\"x\"}]\n", cli.ExitBadData, "line 3")
	r.cli("produce t --value-subject p --value-message B", `{"b":3}`, cli.ExitOK, "")
	r.cli("produce t", "plain\n\x00\x00\x00\x00\x63?\n", cli.ExitOK, "")
	r.cli("consume t -n 1", "", cli.ExitOK, "\x00\x00\x00\x00\x02\x02\x027\n")
	r.cli("consume t -n 5 --decode --format %k=%s;", "", cli.ExitOK,
		`"7"={"id":1,"note":"7"};=[{"id":2}];={"b":3};=plain;=`+"\x00\x00\x00\x00\x63?;warning: partition 0, offset 4")

	r.cli("schema register d - --type avro", `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`,
		cli.ExitOK, "ID 6")
	r.cli("topic create d --partitions 1 --replication-factor 1", "", cli.ExitOK, "")
	r.cli("produce d --value-subject d", `12.345`, cli.ExitBadData, "2 digits after the point")
	r.cli("produce d --value-subject d", `"12.34"`, cli.ExitBadData, "without quotes")
	r.cli("produce d --value-subject d --readable", `"12.34"`, cli.ExitOK, "")
	r.cli("produce d --value-subject d", "12.34\n"+`"\u0004Ò"`, cli.ExitOK, "")
	r.cli("consume d -n 1", "", cli.ExitOK, "\x00\x00\x00\x00\x06\x04\x04\xd2\n")
	r.cli("consume d -n 3 --decode", "", cli.ExitOK, strings.Repeat(`"\u0004Ò"`+"\n", 3))
	r.cli("consume d -n 3 --readable", "", cli.ExitOK, strings.Repeat(`"12.34"`+"\n", 3))

	r.cli("schema delete o --version 0 -y", "", cli.ExitUsage, "positive")
	r.cli("schema delete o -y", "", cli.ExitRefused, "")
	r.cli("schema delete o --version 2 -y", "", cli.ExitOK, "1 version")
	r.cli("consume t -n 1 --decode -o json", "", cli.ExitOK, `"valueDecoded":{"schemaId":2,"data":{"id":1,"note":"7"}}`)
	r.cli("schema delete o --version 2 --permanent -y", "", cli.ExitOK, "1 version")
	r.cli("schema get --id 2", "", cli.ExitNotFound, "")
}

func TestSchemaImport(t *testing.T) {
	t.Parallel()
	source, target := startRegistry(t, ""), startRegistry(t, "")
	source.rest(`
		PUT /mode {"mode":"IMPORT"} => 200
		POST /subjects/o/versions {$1,"id":70,"version":1,"guid":"00000000-0000-0000-0000-000000000001"} => 200
		POST /subjects/o/versions {$broken,"id":50,"version":4} => 200
		PUT /mode {"mode":"READWRITE"} => 200
		POST /subjects/a%2Fb/versions {$list,$ref} => 200 "id":71
		POST /subjects/p/versions {$proto} => 200
		DELETE /subjects/p => 200
		PUT /config/o {"compatibility":"NONE"} => 200
		PUT /mode/o {"mode":"READONLY"} => 200
		PUT /config {"compatibility":"FULL"} => 200`)
	command := "schema import " + source.url
	target.cli(command+" --dry-run", "", cli.ExitOK, "4 versions")
	target.cli(command, "", cli.ExitOK, "4 versions copied, 0 already present, 1 soft-deleted")
	target.rest(`
		GET /subjects => 200 ["a/b","o"]
		GET /subjects/o/versions/4 => 200 "id":50
		GET /schemas/guids/00000000-0000-0000-0000-000000000001/ids => 200 "id":70
		GET /schemas/ids/71 => 200 $ref
		GET /schemas/ids/72 => 200 message A
		GET /config => 200 FULL
		GET /config/o => 200 NONE
		GET /mode/o => 200 READONLY
		PUT /mode/a%2Fb?force=true {"mode":"IMPORT"} => 200`) // as after an interruption
	source.rest(`
		DELETE /mode/o => 200
		DELETE /subjects/o/versions/4 => 200
		POST /subjects/p/versions {$proto} => 200 "version":2,"id":72
		PUT /mode {"mode":"READONLY"} => 200`)
	target.cli(command, "", cli.ExitOK, "1 version copied")
	target.cli(command, "", cli.ExitOK, "0 versions copied")
	target.rest(`
		GET /mode/a%2Fb => 404
		GET /subjects/p/versions => 200 [2]
		POST /subjects/o/versions {$2} => 200 "version":5,"id":73
		GET /subjects/o/versions => 200 [1,5]`)
	source.rest(`
		DELETE /mode => 200
		POST /subjects/o/versions {$proto,"metadata":{"properties":{"k":"v"}}} => 200 "version":5,"id":73
		POST /subjects/new/versions {$1} => 200`)
	target.cli(command, "", cli.ExitRefused, "ID 73 is another schema")
	target.rest("GET /subjects/new/versions => 404")

	// This registry fails once, ignores offsets, has its own layout, and has things that cannot be copied.
	var failed atomic.Bool
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := map[string]string{
			"/subjects": `["f",":.:f"]`, "/subjects/f/versions": "[1,2]",
			"/subjects/f/versions/1": `{"id":90,"schema":"{"}`,
			"/subjects/f/versions/2": fmt.Sprintf(`{"id":70,"schema":%q}`, " "+orderV1),
		}[r.URL.Path]
		if !failed.Swap(true) {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, body)
	}))
	defer foreign.Close()
	for range 2 {
		target.cli("schema import "+foreign.URL, "", cli.ExitBadData, "another spelling of \"f\"\nf version 1: ")
	}
	target.rest(`
		GET /subjects/f/versions => 200 [2]
		GET /mode/f => 404
		GET /subjects?deleted=true => 200 ["a/b","f","o","p"]
		POST /subjects/next/versions {"schema":"\"int\""} => 200 "id":200001
		PUT /mode/f?force=true {"mode":"IMPORT"} => 200
		POST /subjects/f/versions {"schema":"\"long\"","id":90,"version":1} => 200 "id":90`)

	lax := startRegistry(t, "")
	lax.rest(`
		PUT /mode {"mode":"IMPORT"} => 200
		POST /subjects/j/versions {"schemaType":"JSON","schema":"{\"type\":1}","id":95} => 200`)
	target.cli("schema import "+lax.url, "", cli.ExitOK, "warning: j version 1 was copied, but Flotilla cannot decode")
}

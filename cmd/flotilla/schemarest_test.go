package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// testRegistry is a broker that serves the schema registry.
type testRegistry struct {
	*testing.T
	http  *http.Client
	url   string
	flags []string
}

func (r testRegistry) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func startRegistry(t *testing.T, tlsDir string) testRegistry {
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	r := testRegistry{T: t, http: &http.Client{Transport: transport}}
	b := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if tlsDir != "" {
			cfg.TLSDir, cfg.SuperUsers = tlsDir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		}
		r.must(cfg.SetOption("registry-addr", "127.0.0.1:0"))
	}}).Broker(1)
	r.url, r.flags = "http://"+b.Addr("registry"), []string{"--brokers", b.GRPCAddr()}
	if tlsDir != "" {
		config, err := client.LoadTLS(tlsDir)
		r.must(err)
		transport.TLSClientConfig = &tls.Config{RootCAs: config.RootCAs}
		r.url, r.flags = "https://"+b.Addr("registry"), append(r.flags, "--tls-dir", tlsDir)
	}
	return r
}

func avroOrder(more string) string {
	return `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}` + more + `]}`
}

var (
	orderV1     = avroOrder("")
	orderV2     = avroOrder(`,{"name":"note","type":"string","default":"é"}`)
	orderBroken = avroOrder(`,{"name":"total","type":"long"}`)
	orderList   = `{"type":"array","items":"Order"}`

	restBodies = strings.NewReplacer(
		"$1", fmt.Sprintf(`"schema":%q`, orderV1), "$2", fmt.Sprintf(`"schema":%q`, orderV2),
		"$broken", fmt.Sprintf(`"schema":%q`, orderBroken), "$list", fmt.Sprintf(`"schema":%q`, orderList),
		"$ref", `"references":[{"name":"Order","subject":"o","version":1}]`,
		"$proto", `"schemaType":"PROTOBUF","schema":"syntax='proto3'; message A { int32 a = 1; }"`)
)

// rest runs lines of the form "METHOD PATH [BODY] => STATUS [PART OF THE RESPONSE]".
func (r testRegistry) rest(script string, header ...string) {
	r.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		request, want, _ := strings.Cut(restBodies.Replace(strings.TrimSpace(line)), " => ")
		words := append(strings.SplitN(request, " ", 3), "")
		req, err := http.NewRequestWithContext(r.Context(), words[0], r.url+words[1], strings.NewReader(words[2]))
		r.must(err)
		if len(header) == 2 {
			req.Header.Set(header[0], header[1])
			req.Host = req.Header.Get("Host")
		}
		resp, err := r.http.Do(req)
		r.must(err)
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		r.must(err)
		got := resp.Header.Get("Content-Type") + " " + string(body)
		status, part, _ := strings.Cut(want, " ")
		if status != strconv.Itoa(resp.StatusCode) || !strings.Contains(got, part) {
			r.Errorf("%.200s: got %d %s", strings.TrimSpace(line), resp.StatusCode, got)
		}
	}
}

func TestSchemaREST(t *testing.T) {
	t.Parallel()
	r := startRegistry(t, "")
	r.rest(`
		GET / => 200 application/vnd.schemaregistry.v1+json {}
		GET /v1/metadata/id => 200 kafka-cluster
		GET /subjects/ => 200 []
		GET /schemas => 200 []
		GET /config => 200 "compatibilityLevel":"BACKWARD"
		GET /subjects/o/versions => 404 40401
		POST /compatibility/subjects/o/versions/latest {$1} => 200 {"is_compatible":true}
		POST /subjects/o/versions {$1,"id":-1,"version":0,"guid":null,"metadata":null,"references":null} => 200 "id":1
		POST /subjects/o/versions {$1} => 200 "version":1,"id":1
		POST /subjects/o/versions {$broken} => 409 total
		POST /compatibility/subjects/o/versions?verbose=True {$broken} => 200 false,"messages":["
		POST /subjects/o {$2} => 404 40403
		POST /subjects/o/versions {$2,"metadata":{"properties":{"k":"v"}}} => 200 "version":2,"id":2
		GET /subjects/o/metadata?key=k&value=v => 200 "version":2
		GET /subjects/o/metadata?key=k&value=w => 404 40403
		POST /subjects/o {$1} => 200 "subject":"o","version":1,"id":1
		POST /subjects/..%2Fa%20b/versions {$list,$ref} => 200 "id":3
		POST /subjects/p/versions {$proto} => 200 "id":4
		GET /subjects?subjectPrefix=:*:&limit=-1 => 200 ["../a b","o","p"]
		GET /subjects?offset=1&limit=1 => 200 ["o"]
		GET /schemas?subjectPrefix=o&latestOnly=true => 200 [{"subject":"o","version":2
		GET /schemas/ids/3?subject=other => 200 $ref
		GET /schemas/ids/1?fetchMaxId=true => 200 "maxId":4
		GET /schemas/ids/4/schema => 200 message A
		GET /schemas/ids/4?format=serialized => 200 "schema":"C
		GET /schemas/ids/1/subjects => 200 ["o"]
		GET /schemas/ids/2/versions => 200 [{"subject":"o","version":2}]
		GET /schemas/ids/99999999999 => 404 40403
		GET /subjects/o/versions/-1/schema => 200 "default":"é"
		GET /subjects/o/versions/9 => 404 40402
		GET /subjects/o/versions/1/referencedby => 200 [3]
		DELETE /subjects/o/versions/1 => 422 42206
		DELETE /subjects/o/versions/0 => 422 42202
		DELETE /subjects/o/versions/ => 404
		DELETE /subjects/o/versions/2?permanent=true => 404 40407
		DELETE /subjects/o/versions/latest => 200 json 2
		DELETE /subjects/o/versions/2 => 404 40406
		GET /subjects/o/versions?deletedOnly=true => 200 [2]
		GET /schemas/ids/2/versions => 200 []
		DELETE /subjects/p?permanent=true => 404 40405
		DELETE /subjects/p => 200 [1]
		DELETE /subjects/p => 404 40404
		DELETE /subjects/p?permanent=true => 200 [1]
		GET /schemas/ids/4 => 404 40403
		GET /config/o => 404 40408
		GET /config/o?defaultToGlobal=true => 200 BACKWARD
		PUT /config/o {"compatibility":"some"} => 422 42203
		PUT /config/o {"compatibilityGroup":"p"} => 422 42205
		PUT /config/o {"compatibility":"full"} => 200 {"compatibility":"FULL"}
		DELETE /config/o => 200 "compatibilityLevel":"FULL"
		GET /mode/o => 404 40409
		PUT /mode/o {"mode":"some"} => 422 42204
		PUT /mode/o {"mode":"IMPORT"} => 422 42205
		PUT /mode/o {"mode":"READONLY"} => 200
		POST /subjects/o/versions {$2} => 422 42205
		DELETE /mode/o => 200 READONLY
		POST /subjects/o/versions {"schema":{}} => 400 schema: expected string, got object
		POST /subjects/o/versions {"schema":"{"} => 422 42201
		POST /subjects/o/versions {} => 422 42201
		POST /subjects/o/versions { => 400
		POST /subjects/%FF/versions {$1} => 422 42208
		GET /subjects?offset=-1 => 400
		PUT /subjects => 405`)
	r.rest(`POST /subjects/o/versions {"schema":"` + strings.Repeat("x", 1<<20+1) + `"} => 422 42209`)
	r.rest("POST /subjects/o \ufeff{$1} => 200 application/json", "Accept", "text/html, application/json; q=0.5")
	r.rest("DELETE /subjects/o => 403", "Sec-Fetch-Site", "cross-site")
	r.rest("GET /subjects => 421 --registry-hosts", "Host", "other.example")
}

func TestSchemaRESTInheritsRules(t *testing.T) {
	t.Parallel()
	const rules = `"ruleSet":{"domainRules":[{"name":"mask"}]}`
	owner := func(name, version string) string {
		return `"metadata":{"properties":{"confluent:version":"` + version + `","owner":"` + name + `"}}`
	}
	startRegistry(t, "").rest(`
		POST /subjects/o/versions {` + rules + `} => 422 42201
		POST /subjects/o/versions {$1,` + owner("a", "1") + `,` + rules + `} => 200 "version":1,"id":1
		POST /subjects/o/versions {$2} => 200 ` + owner("a", "2") + `,` + rules + `,$2
		POST /subjects/o/versions {$2,"ruleSet":null} => 200 "version":2,"id":2
		POST /subjects/o/versions {$1} => 200 "version":1,"id":1
		POST /subjects/o/versions {$2,` + rules + `} => 200 "version":2,"id":2
		POST /subjects/o {$2,` + rules + `} => 200 "version":2,"id":2
		POST /subjects/o/versions {} => 422 42201
		POST /subjects/o/versions {` + owner("b", "3") + `} => 200 "version":3
		GET /subjects/o/versions/3 => 200 ` + owner("b", "3") + `,` + rules + `,$2
		POST /subjects/o/versions {$2,"ruleSet":{}} => 200 "version":4
		GET /subjects/o/versions/4 => 200 ` + owner("b", "4") + `,$2
		PUT /mode/o?force=true {"mode":"IMPORT"} => 200
		POST /subjects/o/versions {$1,"id":9,"version":5} => 200
		GET /subjects/o/versions/5 => 200 "schemaType":"AVRO",$1`)
}

func TestSchemaRESTVersionsAndFormats(t *testing.T) {
	t.Parallel()
	startRegistry(t, "").rest(`
		POST /subjects/o/versions {$1} => 200 "version":1,"id":1
		POST /subjects/l/versions {$list,$ref} => 200 "id":2
		GET /schemas/ids/2?format=resolved => 200 \"items\":{\"type\":\"record\"
		POST /subjects/o/versions {$2,"version":2} => 200 {"properties":{"confluent:version":"2"}}
		POST /subjects/o/versions {$2,"version":-1} => 200 "version":2
		PUT /config/o {"compatibility":"NONE"} => 200
		POST /subjects/o/versions {$1,"version":-1} => 200 {"properties":{"confluent:version":"3"}}`)
}

func TestSchemaRESTSecured(t *testing.T) {
	t.Parallel()
	dir, r := t.TempDir(), testRegistry{T: t}
	ca, _, err := secure.OpenAuthority(dir)
	r.must(err)
	r.must(ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour))
	r = startRegistry(t, filepath.Join(dir, "1"))
	as := func(login string) testRegistry {
		user := r
		user.url = strings.Replace(r.url, "//", "//"+login+"@", 1)
		return user
	}
	r.cli("schema register o -", orderV1, cli.ExitOK, "ID 1")
	r.cli("schema register hidden -", orderV2, cli.ExitOK, "ID 2")
	r.cli("user set ada", "secret\n", cli.ExitOK, "")
	r.cli("acl add --principal User:ada --subject o --operation read", "", cli.ExitOK, "")
	r.cli("tenant create acme --admin bo", "secret\n", cli.ExitOK, "")
	r.rest("GET /subjects => 401")
	as("ada:secret").rest(`
		GET /subjects => 200 ["o"]
		GET /schemas/ids/1 => 200 $1
		GET /schemas/ids/2 => 403 40301
		POST /subjects/o/versions {$2} => 403 40301`)
	r.cli("acl add --principal User:ada --subject hidden --operation write", "", cli.ExitOK, "")
	as("ada:secret").rest(`
		POST /subjects/hidden/versions {$2} => 200 "id":2
		POST /subjects/hidden/versions {"metadata":{}} => 403 40301`)
	as("bo%40acme:secret").rest(`
		GET /schemas/ids/1 => 404
		POST /subjects/o/versions {$broken} => 200 "id":1`)

	write(t, filepath.Join(dir, "password"), "secret\r\n")
	startRegistry(t, "").cli(fmt.Sprintf("schema import %s --source-user bo@acme --source-password-file %s --source-ca %s",
		r.url, filepath.Join(dir, "password"), filepath.Join(dir, "1", "ca.crt")), "", cli.ExitOK, "1 version copied")

	r.cli("tenant create small --admin cy --connections 1", "secret\n", cli.ExitOK, "")
	cy, second := as("cy%40small:secret"), r.http.Transport.(*http.Transport).Clone()
	defer second.CloseIdleConnections()
	cy.rest("GET /subjects => 200")
	cy.http = &http.Client{Transport: second}
	cy.rest("GET /subjects => 429")
	as("ada:wrong").rest("GET /subjects => 401")
}

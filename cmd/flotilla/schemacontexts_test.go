package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestSchemaContexts(t *testing.T) {
	t.Parallel()
	r := startRegistry(t, "")
	r.rest(`
		GET /contexts => 200 ["."]
		POST /subjects/o/versions {$1} => 200 "id":1
		POST /subjects/:.:o/versions {$broken} => 409 total
		GET /subjects/:.::.:o/versions/1 => 200 "subject":"o"
		GET /subjects/:.:/versions => 422 42208
		DELETE /subjects/:.: => 422 42208
		PUT /mode/:.: {"mode":"READONLY"} => 200
		POST /subjects/o/versions {$2} => 422 42205
		POST /subjects/:.eu:o/versions {$broken} => 200 "id":1
		DELETE /contexts/./mode => 200 READONLY
		POST /contexts/.eu/subjects/l/versions {$list,$ref} => 200 "id":2
		POST /contexts/eu/subjects/first/versions {$1} => 200 "id":3
		GET /contexts => 200 [".",".eu"]
		GET /contexts?contextPrefix=.e => 200 [".eu"]
		GET /subjects => 200 [":.eu:first",":.eu:l",":.eu:o","o"]
		GET /subjects?subjectPrefix= => 200 ["o"]
		GET /subjects?subjectPrefix=:*:o => 200 [":.eu:o","o"]
		GET /contexts/./subjects => 200 ["o"]
		GET /contexts/%3A.eu%3A/subjects?subjectPrefix=l => 200 [":.eu:l"]
		GET /schemas => 200 [{"subject":"o"
		GET /contexts/.eu/schemas?latestOnly=true => 200 [{"subject":":.eu:first"
		GET /schemas/ids/1 => 200 $1
		GET /schemas/ids/1?subject=:.eu: => 200 $broken
		GET /contexts/.eu/schemas/ids/1?subject=other&fetchMaxId=true => 200 "maxId":3
		GET /schemas/ids/2 => 404 40403
		GET /schemas/ids/2?subject=l => 200 $ref
		GET /schemas/ids/2?subject=l&referenceFormat=qualified => 200 "subject":":.eu:o"
		GET /contexts/.eu/schemas/ids/2?format=resolved => 200 total
		GET /contexts/.eu/schemas/ids/1/versions => 200 [{"subject":":.eu:o","version":1}]
		GET /subjects/l/versions/1 => 200 "subject":":.eu:l"
		POST /subjects/o {$broken} => 200 "subject":":.eu:o"
		GET /contexts/.us/subjects/l/versions/1 => 404 40401
		GET /contexts/.eu/subjects/o/versions/1/referencedby => 200 [2]
		GET /contexts/.eu/config => 404 40408
		PUT /contexts/.eu/config {"compatibility":"FULL"} => 200
		GET /config/:.eu:o?defaultToGlobal=true => 200 FULL
		GET /config => 200 BACKWARD
		PUT /mode/:.eu {"mode":"READONLY"} => 200
		DELETE /subjects/:.eu:l => 422 42205
		DELETE /mode/:.eu:?recursive=true => 422 42205
		DELETE /contexts/.eu => 422 42211
		PUT /contexts/.us/mode {"mode":"IMPORT"} => 200
		POST /subjects/:.us:o/versions {$1,"id":8,"guid":"00000000-0000-0000-0000-000000000001"} => 200
		GET /schemas/guids/00000000-0000-0000-0000-000000000001/ids => 200 [{"context":".us","id":8}]
		DELETE /subjects/:.us:o => 200
		GET /subjects/:.us:o/versions?deleted=true&deletedAsNegative=true => 200 [-1]
		DELETE /subjects/:.us:o?permanent=true => 200
		DELETE /contexts/.us => 204
		GET /contexts => 200 [".",".eu"]`)

	r.cli("schema get --id 1 --scope :.eu:", "", cli.ExitOK, "total")
	r.cli("schema config t-value --alias :.eu:o", "", cli.ExitOK, ":.eu:o")
	r.cli("topic create t --partitions 1 --replication-factor 1 --set confluent.value.schema.validation=true "+
		"--set value.schema.validation.level=payload", "", cli.ExitOK, "")
	r.cli("produce t --value-subject t-value", `{"id":1,"total":2}`, cli.ExitOK, "")
	r.cli("produce t --value-subject o", `{"id":1}`, cli.ExitBadData, "schema 1")
	r.cli("consume t -n 1 --decode", "", cli.ExitOK, `{"id":1,"total":2}`)
	r.cli("schema config t-value --reset -o json", "", cli.ExitOK, `"alias":""`)
}

func TestSchemaAliasesAndSettings(t *testing.T) {
	t.Parallel()
	const (
		open     = `"schemaType":"JSON","schema":"{\"type\":\"object\"}"`
		extended = `"schemaType":"JSON","schema":"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"string\"}}}"`
	)
	startRegistry(t, "").rest(`
		POST /subjects/o/versions {$1} => 200
		PUT /config/a {"alias":"o"} => 200 {"alias":"o"}
		PUT /config/a {"compatibility":"NONE"} => 200
		GET /config/a => 200 {"alias":"o","compatibilityLevel":"NONE"}
		POST /subjects/a/versions {$broken} => 409 total
		POST /subjects/:.:a/versions {$2,"ruleSet":{"domainRules":[{"type":"CEL"}]}} => 200 "version":2
		GET /subjects/a/versions/latest => 200 "subject":"o","version":2
		GET /subjects => 200 ["o"]
		GET /schemas?subjectPrefix=a&aliases=true => 200 "aliases":["a"]
		GET /schemas?ruleType=CEL => 200 [{"subject":"o","version":2
		PUT /config/b {"alias":"a"} => 200
		GET /subjects/b/versions => 404 40401
		PUT /config/:.eu:a {"alias":"o"} => 200
		GET /subjects/:.eu:a/versions => 404 40401
		PUT /config/:.eu:a {"alias":":.:o"} => 200
		GET /subjects/:.eu:a/versions => 200 [1,2]
		PUT /config {"alias":"o"} => 422 42208
		PUT /config/a {"alias":":.eu:"} => 422 42208
		PUT /config/a {"alias":""} => 200
		GET /subjects/a/versions => 404 40401
		POST /subjects/j/versions {` + open + `} => 200
		POST /subjects/j/versions {` + extended + `} => 409 PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
		PUT /config/j {"compatibilityPolicy":"some"} => 422 42203
		PUT /config/j {"compatibilityPolicy":"LENIENT","validateFields":true} => 200
		POST /subjects/j/versions {` + extended + `,"metadata":{"properties":{"confluent:reserved":"a"}}} => 409 RESERVED
		POST /subjects/j/versions {` + extended + `} => 200
		PUT /config/j {"validateFields":null} => 200
		GET /config/j => 200 "compatibilityPolicy":"LENIENT"}
		PUT /config/j {"validateRules":true} => 422 42205
		POST /subjects/o/versions {$1,"schemaTagsToAdd":[{"tags":["PII"]}]} => 422 42205`)
}

func TestSchemaACLsCoverEveryName(t *testing.T) {
	t.Parallel()
	dir, r := t.TempDir(), testRegistry{T: t}
	ca, _, err := secure.OpenAuthority(dir)
	r.must(err)
	r.must(ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour))
	r = startRegistry(t, filepath.Join(dir, "1"))
	r.cli("user set ada", "secret\n", cli.ExitOK, "")
	r.cli("tenant create acme --admin bo", "secret\n", cli.ExitOK, "")
	r.cli("acl add --principal User:ada --subject * --operation all", "", cli.ExitOK, "")
	for _, subject := range []string{"hidden", ":.eu:o", ":.eu:only"} {
		r.cli("schema register "+subject+" -", orderV1, cli.ExitOK, "ID 1")
	}
	for _, subject := range []string{"hidden", ":.eu:o", ":.eu:only", "closed"} {
		r.cli("acl add --deny --principal User:ada --operation all --subject "+subject, "", cli.ExitOK, "")
	}
	r.cli("schema config link --alias hidden", "", cli.ExitOK, "")
	r.cli("schema config closed --alias o", "", cli.ExitOK, "")

	ada, bo := r, r
	ada.url = strings.Replace(r.url, "//", "//ada:secret@", 1)
	bo.url = strings.Replace(r.url, "//", "//bo%40acme:secret@", 1)
	ada.rest(`
		POST /subjects/o/versions {$2} => 200
		GET /contexts => 200 ["."]
		GET /subjects/:.:hidden/versions/1 => 403
		DELETE /subjects/:.::.:hidden => 403
		PUT /config/:.:hidden {"compatibility":"NONE"} => 403
		GET /contexts/.us/subjects/:.:hidden/versions/1 => 403
		GET /subjects/:.::.eu:o/versions/1 => 403
		GET /subjects/only/versions/1 => 404
		GET /schemas/ids/1?subject=only => 403
		GET /subjects/link/versions/1 => 403
		POST /subjects/link/versions {$2} => 403
		DELETE /subjects/link => 403
		GET /schemas/ids/1?subject=link => 403
		GET /subjects/closed/versions/1 => 403
		GET /schemas?aliases=true&subjectPrefix=link => 200 []
		PUT /config/open {"alias":"o"} => 200
		GET /schemas?aliases=true => 200 "aliases":["open"]
		PUT /config/mine {"alias":"hidden"} => 403
		PUT /config/:.eu:mine {"alias":"o"} => 403
		POST /subjects/:.eu:l/versions {$list,$ref} => 403
		POST /subjects/l/versions {$list,"references":[{"name":"Order","subject":":.:hidden","version":1}]} => 403
		POST /subjects/:.us:l/versions {$list,"references":[{"name":"Order","subject":":.:hidden","version":1}]} => 403
		POST /subjects/:.us:l/versions {$list,"references":[{"name":"Order","subject":":.:o","version":1}]} => 200
		PUT /mode/:.: {"mode":"READONLY"} => 403
		PUT /contexts/.eu/config {"compatibility":"NONE"} => 403
		PUT /config/:.__GLOBAL: {"compatibility":"NONE"} => 403`)
	bo.rest(`
		GET /contexts => 200 ["."]
		GET /subjects/only/versions/1 => 404
		GET /contexts/.eu/schemas/ids/1 => 404
		PUT /config/link {"alias":":.eu:o"} => 200
		GET /subjects/link/versions/1 => 404
		PUT /mode/:.__GLOBAL: {"mode":"READONLY_OVERRIDE"} => 200`)
	ada.rest(`POST /subjects/p/versions {$proto} => 200`)
}

func TestSchemaImportOfContexts(t *testing.T) {
	t.Parallel()
	source, target := startRegistry(t, ""), startRegistry(t, "")
	source.rest(`
		POST /subjects/o/versions {$1} => 200 "id":1
		POST /subjects/renamed/versions {$2} => 200 "id":2
		POST /subjects/:.eu:o/versions {$broken} => 200 "id":1
		POST /subjects/:.eu:a/versions {$list,$ref} => 200 "id":2
		PUT /config/renamed {"alias":"o"} => 200
		PUT /config/short {"alias":":.eu:a"} => 200
		PUT /config/:.eu: {"compatibilityPolicy":"LENIENT","validateFields":true} => 200
		PUT /config/:.__GLOBAL: {"compatibility":"FULL"} => 200
		PUT /mode/:.eu: {"mode":"READONLY"} => 200`)
	command := "schema import " + source.url
	target.cli(command, "", cli.ExitOK, "4 versions copied")
	source.rest(`
		DELETE /config/renamed => 200
		POST /subjects/renamed/versions {$1} => 200 "version":2
		PUT /config/renamed {"alias":"o"} => 200`)
	target.cli(command, "", cli.ExitOK, "1 version copied, 4 already present")
	target.rest(`
		GET /schemas/ids/1/versions => 200 [{"subject":"o","version":1},{"subject":"renamed","version":2}]
		GET /schemas/ids/2 => 200 $2
		GET /contexts/.eu/schemas/ids/2?format=resolved => 200 total
		GET /subjects/renamed/versions/1 => 200 "subject":"o"
		GET /subjects/short/versions/1 => 200 "subject":":.eu:a"
		GET /config/:.eu: => 200 "compatibilityPolicy":"LENIENT","validateFields":true
		GET /config/:.us:?defaultToGlobal=true => 200 FULL
		POST /subjects/:.eu:p/versions {$proto} => 200 "id":3`)
}

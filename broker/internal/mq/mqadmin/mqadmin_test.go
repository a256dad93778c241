package mqadmin

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func export(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile("testdata/rabbitmq-4.2.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestFilesAsUsersSaveThem(t *testing.T) {
	text := export(t)
	want, unknown, err := parse([]byte(text), "")
	if err != nil || unknown != nil || want.Queues[0].Name != "café/1" ||
		want.Queues[1].Arguments["x-message-ttl"] != int64(600000) {
		t.Fatalf("%+v, %v, %v", want, unknown, err)
	}
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	for name, variant := range map[string]string{
		"byte-order mark": "\ufeff" + text, "UTF-16": utf16, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"quoted booleans":  strings.ReplaceAll(text, "true", `"true"`),
		"tags in a string": strings.ReplaceAll(text, `["a", "b"]`, `"a, b"`),
	} {
		if got, _, err := parse([]byte(variant), ""); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestMalformedFiles(t *testing.T) {
	for text, want := range map[string]string{
		"": "invalid JSON", "{\n\"queues\": [,]}": "line 2", "[]": "cannot be a JSON array",
		`{"error":"not_authorised"}`:                               "not a definitions file",
		"{\"queues\":[{\"name\":\"caf\xe9\"}]}":                    "UTF-8",
		`{"queues":[{"name":"a"}]}`:                                "entry 1 of queues needs a vhost",
		`{"queues":[{"durable":"yes"}]}`:                           "true or false",
		`{"policies":[{"name":"a","vhost":"/"}]}`:                  "pattern",
		`{"queues":[{"arguments":{"n":1e999}}]}`:                   "out of range",
		`{"queues":[` + strings.Repeat("{},", maxObjects) + `{}]}`: "the limit is",
	} {
		_, _, err := parse([]byte(text), "")
		if api.CodeOf(err) != api.CodeInvalidRequest || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q: %v", text, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(export(f))
	f.Add(`{"queues":[{"name":"a","vhost":"/","arguments":{"a":[1.0,9007199254740993,null,{}]}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		file, _, err := parse([]byte(text), "")
		if err != nil {
			return
		}
		for _, p := range file.Permissions {
			patternsOf(p.Read)
		}
		for _, q := range file.Queues {
			var back Table
			if json.Unmarshal([]byte(q.Arguments.String()), &back) == nil && !reflect.DeepEqual(back, q.Arguments) {
				t.Errorf("%#v came back as %#v", q.Arguments, back)
			}
		}
	})
}

func TestPatternsNeverCoverMore(t *testing.T) {
	random, parts := rand.New(rand.NewPCG(1, 2)), strings.Fields(`^ ^ $ a b ab .* . | ( ) ? + [ab] (?i) (a|b) \b`)
	names, exacts := strings.Fields("a b c A aa ab ba bb ac ca aba abb abc cab abab"), 0
	for range 20_000 {
		expression := ""
		for range 1 + random.IntN(6) {
			expression += parts[random.IntN(len(parts))]
		}
		re, err := regexp.Compile(expression)
		if err != nil {
			continue
		}
		patterns, exact := patternsOf(expression)
		if exact {
			exacts++
		}
		for _, name := range names {
			covered := slices.ContainsFunc(patterns, func(p pattern) bool { return p.covers(name) })
			if covered != re.MatchString(name) && (covered || exact) {
				t.Fatalf("%s gives %v, which is wrong for %q", expression, patterns, name)
			}
		}
	}
	if exacts < 500 {
		t.Errorf("only %d expressions were translated", exacts)
	}
}

func TestPermissions(t *testing.T) {
	for _, c := range []struct {
		permission
		want     string
		reported bool
	}{
		{permission{VHost: "v", Read: ".*", Configure: "^$"}, "read vhost.v.*", false},
		{permission{VHost: "/", Read: `^(jobs|bill\..*)$`}, "read jobs, read bill.*", false},
		{permission{VHost: "/", Read: `^\*$`}, "read _-2a", false},
		{permission{VHost: "/", Read: "^app_"}, "read app_*, not read app_-*", false},
		{permission{VHost: "/", Read: "^j"}, "read jobs", true}, // the topic journal
		{permission{VHost: "/", Read: "^v|^_"}, "", true},
		{permission{VHost: "/", Read: "^j.bs$"}, "read jobs", true},
		{permission{VHost: "/", Read: "^(?!jobs)"}, "", true},
		{permission{VHost: "/", Write: "^(jobs|events)$"}, "write events", true},
		{permission{VHost: "/", Write: "^(jobs|events)$", Read: "^events$"}, "write jobs, write events, read events", false},
		{permission{VHost: "/", User: "limited", Write: "^events$"}, "", true},
		{permission{VHost: "v", User: "*", Read: ".*"}, "", true},
		{permission{VHost: "missing", Read: ".*"}, "", true},
	} {
		im := &importer{exists: map[id]bool{
			vhostID("/"): true, vhostID("v"): true, {kindQueue, "/", "jobs"}: true, {kindExchange, "/", "events"}: true}}
		f := &File{Queues: []Queue{{VHost: "/", Name: "jobs"}},
			Exchanges: []Exchange{{Queue: Queue{VHost: "/", Name: "events"}}},
			Topics:    []permission{{User: "limited", VHost: mq.DefaultVHost, Exchange: "events", Write: "^a"}}}
		topics := []api.TopicSummary{{Name: "jobs", Queue: true}, {Name: "journal"}}
		acls := newTranslator(im, f, topics, nil).translate(c.permission)
		got := strings.Join(Map(acls, func(a api.ACL) string {
			return fmt.Sprint(map[api.Permission]string{api.Deny: "not "}[a.Permission], a.Operation, " ", a.Name,
				map[api.PatternType]string{api.PatternPrefixed: "*"}[a.Pattern])
		}), ", ")
		if got != c.want || c.reported != (len(im.Omitted) > 0) {
			t.Errorf("%+v: %s; %v", c.permission, got, im.Omitted)
		}
	}
}

func TestPermissionsOnTopicsOfOtherProtocols(t *testing.T) {
	for name, c := range map[string]struct {
		queue   *mq.Queue // nil: a dry run, which registers nothing
		granted bool
	}{
		"created stream": {&mq.Queue{Stream: true, Origin: mq.OriginCreated}, true},
		"adopted stream": {&mq.Queue{Stream: true, Origin: mq.OriginAdopted}, false},
		"subscription":   {&mq.Queue{Subscription: "payments", Origin: mq.OriginCreated}, false},
		"volatile queue": {&mq.Queue{}, false},
		"dry run":        {nil, false},
	} {
		var queues []mq.Queue
		if c.queue != nil {
			c.queue.Name = mq.Name{VHost: "/", Name: "payments"}
			queues = append(queues, *c.queue)
		}
		im := &importer{exists: map[id]bool{vhostID("/"): true, {kindQueue, "/", "payments"}: true}}
		f := &File{Queues: []Queue{{VHost: "/", Name: "payments"}}}
		for _, expression := range []string{".*", "^pay", "^payments$"} {
			acls := newTranslator(im, f, []api.TopicSummary{{Name: "payments"}}, queues).translate(
				permission{VHost: "/", Configure: expression, Write: expression, Read: expression})
			granted := slices.ContainsFunc(acls, func(a api.ACL) bool { return strings.HasPrefix(a.Name, "pay") })
			if granted != c.granted {
				t.Errorf("%s, %s: %v", name, expression, acls)
			}
		}
	}
}

package mqadmin

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
)

// permission is a Permission that is shorter to write.
type permission struct{ User, VHost, Configure, Write, Read string }

func (p permission) record() Permission {
	return Permission{p.User, account.Permission{VHost: p.VHost, Configure: p.Configure, Write: p.Write, Read: p.Read}}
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
		{permission{VHost: "/", Write: "^(jobs|events)$", Read: "^events$"},
			"write jobs, write events, read events", false},
		{permission{VHost: "/", User: "limited", Write: "^events$"}, "", true},
		{permission{VHost: "v", User: "*", Read: ".*"}, "", true},
		{permission{VHost: "missing", Read: ".*"}, "", true},
	} {
		im := &importer{exists: map[id]bool{
			vhostID("/"): true, vhostID("v"): true, {kindQueue, "/", "jobs"}: true, {kindExchange, "/", "events"}: true}}
		f := &File{Queues: []Queue{{VHost: "/", Name: "jobs"}},
			Exchanges: []Exchange{{Queue: Queue{VHost: "/", Name: "events"}}},
			Topics: []TopicPermission{
				{"limited", account.TopicPermission{VHost: mq.DefaultVHost, Exchange: "events", Write: "^a"}}}}
		topics := []api.TopicSummary{{Name: "jobs", Queue: true}, {Name: "journal"}}
		acls := newTranslator(im, f, topics, nil).translate(c.record())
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
				permission{VHost: "/", Configure: expression, Write: expression, Read: expression}.record())
			granted := slices.ContainsFunc(acls, func(a api.ACL) bool { return strings.HasPrefix(a.Name, "pay") })
			if granted != c.granted {
				t.Errorf("%s, %s: %v", name, expression, acls)
			}
		}
	}
}

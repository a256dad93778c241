package account

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestExpressions(t *testing.T) {
	const names = "a ab b amq.x x.amq. a)"
	for expression, want := range map[string]string{
		"": "", "^$": "", ".*": names, "a": "a ab amq.x x.amq. a)", "^(a|b)$": "a b",
		`^(?!amq\.).*`: "a ab b x.amq. a)", `^(?!a$|b)a`: "ab amq.x a)", `^(?!(ab|am))(a|b)`: "a b a)",
		`^(?!a\)|[)x])`: "a ab b amq.x",
	} {
		var got []string
		for _, name := range strings.Fields(names) {
			if matches(expression, name) {
				got = append(got, name)
			}
		}
		if err := CheckExpression(expression); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s matches %q: %v", expression, got, err)
		}
	}
	for _, expression := range []string{"(", `^(?!a)b|c`, `^(?!a)ab|ac`, `a(?!b)`, `^(?!a`, `^(?!\Qa)\E)`, `(a)\1`,
		"(abcdef){1000}", strings.Repeat("a", expressionBytesMax+1)} {
		if CheckExpression(expression) == nil {
			t.Errorf("%.40s is accepted", expression)
		}
	}
}

func FuzzExpression(f *testing.F) {
	f.Add(`^(?!amq\.|[)])(a|b).*`, "ab")
	f.Add(`^(orders|billing\..*)$`, "orders")
	f.Fuzz(func(t *testing.T, expression, name string) {
		got := matches(expression, name)
		re, err := regexp.Compile(expression)
		if err == nil && got && !re.MatchString(name) && !strings.Contains(name, "\n") {
			t.Errorf("%q matches %q", expression, name)
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	var e expressionCache
	const count = 100
	for i := range count {
		e.get(fmt.Sprint("(abc){900}", i))
	}
	kept := 0
	for range e.entries.Range {
		kept++
	}
	if e.bytes > cacheBytesMax || kept == 0 || kept == count {
		t.Errorf("%d expressions take %d bytes", kept, e.bytes)
	}
}

func TestPermits(t *testing.T) {
	a := Account{}.With(Edit{
		Grant: []Permission{{"shop", "^c", `^(w|amq\.(default|topic))`, `^(r|amq\.topic)`}, {"/", ".*", ".*", ".*"},
			{"bare", "", "^w", ""}},
		GrantTopics: []TopicPermission{{"shop", "w1", `^{username}\.`, ""}, {"shop", "amq.topic", "^a$", `^{vhost}\.`}},
	})
	const one, read, write = destination.OneObject, api.OpRead, api.OpWrite
	for _, c := range []struct {
		op               api.Operation
		scope            destination.Scope
		use              destination.Use
		vhost, name, key string
		want             bool
	}{
		{api.OpCreate, one, destination.DurableQueue, "shop", "c", "", true},
		{api.OpDelete, one, destination.Exchange, "shop", "r", "", false},
		{api.OpAlterConfigs, one, destination.Queue, "/", "a", "", false},
		{api.OpDescribe, one, destination.Queue, "bare", "a", "", true},
		{api.OpDescribe, one, destination.Queue, "other", "a", "", false},
		{read, one, destination.Queue, tenancy.NewKey("acme").Qualify("/"), "a", "", false},
		{read, one, destination.ACLsOnly, "/", "a", "", false},
		{write, one, destination.Queue, "shop", "any", "", true},
		{write, one, destination.BoundQueue, "shop", "any", "", false},
		{write, one, destination.Queue, "bare", "w", "", false},
		{write, one, destination.BoundQueue, "bare", "w", "", true},
		{write, destination.EveryQueue, destination.Queue, "shop", "", "", true},
		{write, destination.EveryQueue, destination.Queue, "/", "", "", false},
		{write, one, destination.ExchangeWithKey, "shop", "w1", "a.b.x", true},
		{write, one, destination.ExchangeWithKey, "shop", "w1", "a-b.x", false},
		{write, one, destination.ExchangeWithAnyKey, "shop", "w1", "", false},
		{write, one, destination.ExchangeWithAnyKey, "shop", "w2", "", true},
		{write, destination.OneTopic, destination.Queue, "shop", "a", "", true},
		{write, destination.TopicsLike, destination.Queue, "shop", "a", "", false},
		{read, destination.TopicsLike, destination.Queue, "shop", "shop.#", "", true},
		{read, destination.TopicsLike, destination.Queue, "shop", "#", "", false},
	} {
		need := destination.Access{Op: c.op, Scope: c.scope, Use: c.use, Key: c.key,
			Name: destination.Name{VHost: c.vhost, Name: c.name}}
		if a.Permits("a.b", need) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestEdits(t *testing.T) {
	first := Account{}.With(Edit{Tags: &[]string{"b", "a"}, Grant: []Permission{{VHost: "y"}, {VHost: "x"}},
		GrantTopics: []TopicPermission{{VHost: "x", Exchange: "2"}, {VHost: "x", Exchange: "1"}}})
	got := first.With(Edit{Revoke: "y", Grant: []Permission{{VHost: "x", Read: "r"}}, RevokeTopics: "x",
		Exchange: new("1")})
	want := Account{[]string{"b", "a"}, []Permission{{VHost: "x", Read: "r"}},
		[]TopicPermission{{VHost: "x", Exchange: "2"}}}
	if !reflect.DeepEqual(got, want) || first.Check() != nil || len(first.Permissions)+len(first.Topics) != 4 {
		t.Errorf("%+v became %+v", first, got)
	}
}

func TestATenantHasAShare(t *testing.T) {
	var c catalog.Catalog
	acme, large := tenancy.NewKey("acme"), Account{Tags: []string{strings.Repeat("t", 60<<10)}}
	for i := 0; ; i++ {
		w := Kind.Put(acme.Qualify(fmt.Sprint(i)), large)
		err := CheckRoom(c, w)
		if api.CodeOf(err) == api.CodePolicyViolation && i == 16 {
			break
		}
		if err == nil {
			c, err = c.Apply(catalog.Cluster(), 2, catalog.Writes([]api.ObjectWrite{w}))
		}
		if err != nil || i == 16 {
			t.Fatalf("account %d: %v", i, err)
		}
	}
	for _, name := range []string{acme.Qualify("0"), "of the default tenant"} {
		if err := CheckRoom(c, Kind.Put(name, large)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package ops_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/api/apitest"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/quota"
	"github.com/flotilla-log/flotilla/proto/record"
)

var ada = api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: "ada"}, Host: "10.0.0.1"}

// hooks is an interceptor made of functions. after may be nil.
type hooks struct {
	before func(*ops.Call) error
	after  func(*ops.Call)
}

func (h hooks) Before(c *ops.Call) error { return h.before(c) }

func (h hooks) After(c *ops.Call) {
	if h.after != nil {
		h.after(c)
	}
}

// allow returns an ACL interceptor that lets ada do everything with one topic.
func allow(topic string) ops.Interceptor {
	rules := acl.NewRules([]api.ACL{{Type: api.ResourceTopic, Name: topic, Pattern: api.PatternLiteral,
		Principal: ada.Principal.String(), Host: "*", Operation: api.OpAll, Permission: api.Allow}}, nil)
	return acl.Interceptor(func() *acl.Rules { return rules },
		func(api.Caller, api.Operation, api.ResourceType, string) {})
}

// limits returns a quota interceptor that gives ada the same rate for each of the limits.
func limits(rate float64, names ...string) ops.Interceptor {
	q := api.Quota{Entity: api.QuotaEntity{User: api.QuotaName{Name: "ada"}}, Limits: map[string]float64{}}
	for _, name := range names {
		q.Limits[name] = rate
	}
	rules := quota.NewRules([]api.Quota{q})
	return quota.New(func() *quota.Rules { return rules }, func(string) {}).Interceptor()
}

func openAudit(t *testing.T) (l *audit.Log, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "audit.log")
	l, err := audit.Open(audit.Options{Path: path, MaxBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return l, path
}

// stub answers at once. An append gets its partition as its offset.
type stub struct {
	api.Broker
	fetched []api.FetchResult
}

func (stub) Append(_ context.Context, req api.AppendRequest) (api.AppendResult, error) {
	return api.AppendResult{BaseOffset: record.Offset(req.Partition)}, nil
}
func (s stub) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	done(s.Append(ctx, req))
}
func (s stub) Fetch(context.Context, api.FetchRequest) ([]api.FetchResult, error) {
	return s.fetched, nil
}
func (stub) DescribeTopic(_ context.Context, name string) (api.TopicDescription, error) {
	return api.TopicDescription{Name: name}, nil
}

func TestEveryOperationHasAnEntry(t *testing.T) {
	for m := range reflect.TypeFor[api.Broker]().Methods() {
		var op *ops.Op
		var target string
		b := ops.Chain(api.Open(nil), hooks{before: func(c *ops.Call) error {
			op = c.Op
			target, _ = c.Target()
			return errors.New("refused")
		}})(ada)
		var args []reflect.Value
		for in := range m.Type.Ins() {
			args = append(args, apitest.Filled(in, 4))
		}
		reflect.ValueOf(b).MethodByName(m.Name).Call(args)
		switch {
		case op == nil || op.Name != m.Name:
			t.Errorf("%s has no entry of its own", m.Name)
		case op.Check == ops.Public:
		case op.Resource == 0 || op.Permission == 0:
			t.Errorf("%s has no permission", m.Name)
		case target == "" && op.Resource != api.ResourceCluster && op.Check != ops.Filter && op != ops.Fetch:
			t.Errorf("Call.Target finds no name in the arguments of %s", m.Name)
		}
	}
}

func TestOrderOfInterceptors(t *testing.T) {
	for want, second := range map[string]func(*ops.Call) error{
		"abcCBA orders <nil>": func(*ops.Call) error { return nil },
		"abA  refused":        func(*ops.Call) error { return errors.New("refused") },
		"abBA  <nil>":         func(c *ops.Call) error { c.Answer(); return nil },
	} {
		var got string
		link := func(name string) ops.Interceptor {
			return hooks{func(c *ops.Call) error {
				if c.State().Value != nil {
					t.Errorf("%s starts with the state of another call", name)
				}
				got, c.State().Value = got+name, strings.ToUpper(name)
				if name == "b" {
					return second(c)
				}
				return nil
			}, func(c *ops.Call) { got += c.State().Value.(string) }}
		}
		d, err := ops.Chain(api.Open(stub{}), link("a"), nil, link("b"), link("c"))(ada).DescribeTopic(t.Context(), "orders")
		if got = fmt.Sprintf("%s %s %v", got, d.Name, err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProduceAndFetchAllocateNothing(t *testing.T) {
	log, _ := openAudit(t)
	defer log.Close()
	ctx := api.WithSession(t.Context(), api.Session{Revoked: func() bool { return false }})
	tp := api.TopicPartition{Topic: "orders"}
	produce := api.AppendRequest{TopicPartition: tp, Batch: make([]byte, 100)}
	fetch := api.FetchRequest{Partitions: []api.FetchPartition{{TopicPartition: tp}}}
	next := stub{fetched: []api.FetchResult{{TopicPartition: tp, Read: record.Read{Batches: [][]byte{produce.Batch}}}}}
	done := func(_ api.AppendResult, err error) {
		if err != nil {
			t.Error(err)
		}
	}
	for _, quotas := range [][]string{nil, {api.ProduceRate, api.FetchRate, api.RequestTime}} {
		b := ops.Chain(api.Open(next), metrics.New("test").Interceptor("test"), log.Interceptor(), limits(1e9, quotas...),
			allow("orders"))(ada)
		for name, call := range map[string]func(){
			"Append":      func() { done(b.Append(ctx, produce)) },
			"AppendAsync": func() { b.AppendAsync(ctx, produce, done) },
			"Throttled":   func() { b.Throttled(api.UsesProduce) },
			"Fetch": func() {
				if got, err := b.Fetch(ctx, fetch); err != nil || len(got[0].Batches) != 1 {
					t.Errorf("fetched %v, %v", got, err)
				}
			},
		} {
			// The average is rounded down. That hides the frames that sync.Pool drops under the race detector.
			if n := testing.AllocsPerRun(1000, call); n != 0 {
				t.Errorf("%s with quotas %v: %v allocations", name, quotas, n)
			}
		}
	}
}

// later completes appends on other goroutines.
type later struct{ stub }

func (l later) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	go l.stub.AppendAsync(ctx, req, done)
}

func TestAppendsInFlightGetTheirOwnResults(t *testing.T) {
	b := ops.Chain(api.Open(later{}), allow("orders"))(ada)
	var wg sync.WaitGroup
	for i := range int32(5000) {
		tp := api.TopicPartition{Topic: []string{"orders", "secret"}[i%2], Partition: i}
		wg.Add(1)
		go b.AppendAsync(t.Context(), api.AppendRequest{TopicPartition: tp}, func(res api.AppendResult, err error) {
			defer wg.Done()
			if (err == nil) != (tp.Topic == "orders") || err == nil && res.BaseOffset != record.Offset(i) {
				t.Errorf("%v: offset %d, %v", tp, res.BaseOffset, err)
			}
		})
	}
	wg.Wait()
}

// An interceptor can give each caller a namespace. The ACLs behind it and the broker see the same full name.
func TestInterceptorRewritesNames(t *testing.T) {
	var stored string
	tenants := hooks{func(c *ops.Call) error {
		name := c.Arg.(*string)
		*name = c.Caller().Principal.Name + "." + *name
		return nil
	}, func(c *ops.Call) {
		d := c.Result.(*api.TopicDescription)
		stored, d.Name = d.Name, strings.TrimPrefix(d.Name, c.Caller().Principal.Name+".")
	}}
	b := ops.Chain(api.Open(stub{}), tenants, allow("ada.orders"))(ada)
	if d, err := b.DescribeTopic(t.Context(), "orders"); err != nil || d.Name != "orders" || stored != "ada.orders" {
		t.Errorf("got %q, stored as %q, %v", d.Name, stored, err)
	}
	if _, err := b.DescribeTopic(t.Context(), "ada.orders"); api.CodeOf(err) != api.CodeTopicNotAuthorized {
		t.Errorf("with the full name: %v", err)
	}
}

// importer is a capability outside api.Broker.
type importer interface {
	Import(context.Context, importRequest) (int, error)
}

type importRequest struct{ topic string }

func (r importRequest) Target() string { return r.topic }
func (importRequest) QuotaBytes() int  { return 1 << 20 }

func (stub) Import(context.Context, importRequest) (int, error) { return 7, nil }

func TestCapabilityPassesTheChain(t *testing.T) {
	op := &ops.Op{Name: "Import", Resource: api.ResourceTopic, Permission: api.OpWrite, Quota: ops.ProduceBytes,
		Audited: true}
	log, path := openAudit(t)
	b := log.Watch(ops.Chain(api.Open(stub{}), limits(1000, api.ProduceRate), allow("orders")))(ada) // two chains
	if n, err := ops.Invoke(t.Context(), b, op, importer.Import, importRequest{"orders"}); n != 7 || err != nil {
		t.Errorf("allowed: %d, %v", n, err)
	}
	n, err := ops.Invoke(t.Context(), b, op, importer.Import, importRequest{"secret"})
	if n != 0 || api.CodeOf(err) != api.CodeTopicNotAuthorized {
		t.Errorf("forbidden: %d, %v", n, err)
	}
	if b.Throttled(api.UsesProduce) == 0 {
		t.Error("the quota was not charged")
	}
	log.Close()
	if text, err := os.ReadFile(path); !strings.Contains(string(text), `"action":"Import"`) ||
		!strings.Contains(string(text), `"on":["topic orders"]`) {
		t.Errorf("audit log: %s, %v", text, err)
	}
	if _, err := ops.Invoke(t.Context(), struct{ api.Broker }{}, op, importer.Import, importRequest{}); err == nil {
		t.Error("a broker without the capability returns no error")
	}
}

func TestIncompleteEntryIsRefused(t *testing.T) {
	b := ops.Chain(api.Open(stub{}), allow("*"))(ada)
	for _, op := range []*ops.Op{
		{Name: "no resource", Permission: api.OpRead},
		{Name: "no permission", Resource: api.ResourceTopic},
		{Name: "only a function", Authorize: func(ops.Guard) error { return nil }},
		{Name: "no filter", Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter},
	} {
		if n, err := ops.Invoke(t.Context(), b, op, importer.Import, importRequest{"orders"}); n != 0 || err == nil {
			t.Errorf("%s: %d, %v", op.Name, n, err)
		}
	}
}

// An entry in any package can check a second resource, filter its result and describe itself for the audit log.
func TestEntryBringsItsOwnRules(t *testing.T) {
	copyTo := func(_ api.Log, _ context.Context, topics [2]string) ([]string, error) { return topics[:], nil }
	op := &ops.Op{Name: "Copy", Resource: api.ResourceTopic, Permission: api.OpRead,
		Authorize: func(g ops.Guard) error { return g.Topic(api.OpRead, g.Arg.(*[2]string)[0]) },
		Also:      func(g ops.Guard) error { return g.Topic(api.OpWrite, g.Arg.(*[2]string)[1]) },
		Hide: func(g ops.Guard) {
			list := g.Result.(*[]string)
			*list = append(*list, "secret")
			ops.HideItems(g, list, api.ResourceTopic, func(name string) string { return name })
		},
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			return ops.Event{On: ops.On("copy", c.Arg.(*[2]string)[1]), Details: ops.Details{"mode": "full"}}
		}}
	log, path := openAudit(t)
	b := ops.Chain(api.Open(stub{}), log.Interceptor(), allow("orders"))(ada)
	for topics, want := range map[[2]string]int{
		{"orders", "orders"}: 2, {"secret", "orders"}: 0, {"orders", "secret"}: 0,
	} {
		got, err := ops.Invoke(t.Context(), b, op, copyTo, topics)
		if len(got) != want || ops.IsRefusal(err) != (want == 0) {
			t.Errorf("%v: %v, %v", topics, got, err)
		}
	}
	log.Close()
	text, err := os.ReadFile(path)
	if strings.Count(string(text), "\n") != 1 ||
		!strings.Contains(string(text), `"on":["copy orders"],"details":{"mode":"full"}`) {
		t.Errorf("audit log: %s, %v", text, err)
	}
}

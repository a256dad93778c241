package translate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

var acme, globex = tenancy.NewKey("acme"), tenancy.NewKey("globex")

// The cluster tests of this package import the broker, so ops.Declared has the entries of all features.
func TestEveryOperationHasARule(t *testing.T) {
	known := map[string]bool{}
	for _, op := range ops.Declared() {
		switch {
		case known[op.Name]:
			t.Errorf("%s is declared twice", op.Name)
		case op.Tenant == 0:
			t.Errorf("%s has no rule for tenants", op.Name)
		case !op.HasPermission():
			t.Errorf("%s has no permission", op.Name)
		}
		known[op.Name] = true
	}
	entry, found := regexp.MustCompile(`\bOp\{\s*Name:\s*"(\w+)"`), 0
	err := filepath.WalkDir("../../..", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return err
		}
		source, err := os.ReadFile(file)
		for _, m := range entry.FindAllSubmatch(source, -1) {
			found++
			if !known[string(m[1])] {
				t.Errorf("%s: the entry of %s is not passed to ops.Declare", file, m[1])
			}
		}
		return err
	})
	if err != nil || found != len(known) {
		t.Errorf("%d entries in the source, %d declared: %v", found, len(known), err)
	}
}

// untouched lists the types and fields that hold no stored name, or that a listener only passes back to the broker. All
// other strings, errors, callbacks and interfaces in requests and results must be translated.
var untouched = strings.Fields(`
	api.Endpoint api.Principal api.Message api.ObjectWrite api.Mechanism api.Measure api.ClientGroup api.ACLFilter
	api.GroupProtocol api.JoinResult api.SyncResult record.Record time.Time mq.Message mq.Table mq.ConsumerInfo
	mq.QueueSettings mq.Connection Read.Release FetchResult.Source Busy CheckDefinition
	pulsar.Client pulsar.Stats pulsar.Consumer pulsar.Leader SubscribeRequest.Properties AlterRequest.Properties
	streamsgroup.Task streamsgroup.Pair streamsgroup.Endpoint Subtopology.ID .Process
	readers.Kind readers.Action Reader.OrderedAs ListRequest.Name readers.Filter clients.Producer
	readers.State readers.Presence TraceRequest.Reader DeadLetter.Cause Holder.Consumer Holder.Address mq.Hop
	pulsar.User pulsar.Action shard.Action Stream.Name Range.From .Next
	.MemberID .InstanceID .ClientID .ClientHost .Rack .Protocol .ProtocolType .State .Regex .Reason .Documentation .Unset
	FetchRequest.KafkaListener Metadata.ClusterID TopicSetting.Key ConfigValue.Key QueueDescription.Notes
	ReceiveRequest.Worker SharedRequest.Worker SyncRequest.Assignments NativeJoinRequest.Strategies
	NativeJoinResult.Strategy ConsumerHeartbeat.Assignor OffsetCommit.Metadata GroupSummary.Type GroupDescription.Type
	GroupDescription.Leader LogDir.Path ACL.Host User.Iterations User.Salts
	Name.Name Scope.Queue Queue.Policy Exchange.Type Binding.Source Binding.Destination Binding.Key Browse.Selector
	Exchange.Policy Exchange.PolicyAlternate QueueWatch.Prefix QueueNames.Names
	VHost.Description VHost.DefaultQueueType VHost.Tags Policy.Pattern Policy.ApplyTo
	Queue.OperatorPolicy mq.Component Parameter.User Parameter.Value ConnectionRequest.Channels
	ConnectionInfo.Mechanism ConnectionInfo.Peer ConnectionInfo.Local mq.Transaction Acks.Settler
	AppendRequest.ID AppendRequest.User hotspots.Partition TopicMetadata.KeyPartitioner Publish.Holder
	Publish.writer Publish.Producer Publish.Queue Publish.Route mq.StreamOptions
	List.Namespace Table.Namespace Table.Name Table.Mode Table.Location Table.LastError tables.Loaded Reconversion.ID
	mq.Checks mq.Permission Publish.deniedViaTopics UserChange.Recheck AppendRequest.DerivedTransactionalID
	account.Account account.Edit mqadmin.Password mq.Reserve`)

type peer struct {
	mq.Consumer
	mq.Receiver
	mq.Publisher
}

// fill puts name wherever it fits, and one item in each list.
func fill(v reflect.Value, field, name string) {
	if !v.CanSet() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		switch field {
		case "Key":
			name = api.SubscriptionTopic
		case "Principal":
			name = "User:" + name
		}
		v.SetString(name)
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), v.Type().Field(i).Name, name)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), field, name)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), field, name)
	case reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), nil))
	case reflect.Map, reflect.Interface:
		for _, x := range []any{map[string]string{api.SubscriptionTopic: name}, &api.Error{Message: name}, peer{}} {
			if reflect.TypeOf(x).AssignableTo(v.Type()) {
				v.Set(reflect.ValueOf(x))
			}
		}
	}
}

// differences lists the places in a filled value that do not hold want. Callbacks must be wrapped if wrapped is set.
func differences(v reflect.Value, field, want string, wrapped bool) (out []string) {
	for _, key := range []string{v.Type().String(), field, filepath.Ext(field)} {
		if slices.Contains(untouched, key) {
			return nil
		}
	}
	ok := true
	switch v.Kind() {
	case reflect.String:
		ok = strings.TrimPrefix(v.String(), "User:") == want
	case reflect.Struct:
		for i := range v.NumField() {
			out = append(out, differences(v.Field(i), v.Type().Name()+"."+v.Type().Field(i).Name, want, wrapped)...)
		}
	case reflect.Pointer:
		return differences(v.Elem(), field, want, wrapped)
	case reflect.Slice:
		if ok = v.Len() == 1; ok {
			return differences(v.Index(0), field, want, wrapped)
		}
	case reflect.Map:
		if settings, is := v.Interface().(map[string]string); is {
			ok = settings[api.SubscriptionTopic] == want
			break
		}
		for _, part := range []reflect.Type{v.Type().Key(), v.Type().Elem()} {
			out = append(out, differences(reflect.Zero(part), field, want, wrapped)...)
		}
	case reflect.Func:
		ok = (v.Pointer() != reflect.MakeFunc(v.Type(), nil).Pointer()) == wrapped
	case reflect.Interface:
		if err, is := v.Interface().(error); is {
			ok = err.Error() == want || err.Error() == "n" // requests carry no errors
		} else {
			ok = !v.IsNil() && (v.Interface() != peer{}) == wrapped
		}
	}
	if !ok {
		out = append(out, field)
	}
	return out
}

// signature returns the types of Call.Arg, Call.Arg2 and Call.Result.
func signature(t *testing.T, op *ops.Op) []reflect.Type {
	if method := reflect.TypeOf(op.Method()); method != nil {
		return []reflect.Type{method.In(2), reflect.TypeFor[struct{}](), method.Out(0)}
	}
	m, ok := reflect.TypeFor[api.Broker]().MethodByName(strings.TrimSuffix(op.Name, "Async"))
	if !ok {
		t.Fatalf("%s has no method", op.Name)
	}
	types := slices.Repeat([]reflect.Type{reflect.TypeFor[struct{}]()}, 3)
	copy(types, slices.DeleteFunc(slices.Collect(m.Type.Ins()),
		func(in reflect.Type) bool { return in == reflect.TypeFor[context.Context]() }))
	if op == ops.TopicName {
		types[2] = reflect.TypeFor[ops.FoundTopic]()
	} else if m.Type.Out(0) != reflect.TypeFor[error]() {
		types[2] = m.Type.Out(0)
	}
	return types
}

func TestEveryNameIsTranslated(t *testing.T) {
	stored := acme.Qualify("n")
	before, after := []string{"n", "n", stored}, []string{stored, stored, "n"}
	for _, op := range ops.Declared() {
		if !op.ServesTenants() || op.Tenant == ops.Answered || op.Tenant == ops.InContext {
			continue
		}
		var values, originals [3]reflect.Value
		for i, typ := range signature(t, op) {
			values[i], originals[i] = reflect.New(typ), reflect.New(typ)
			fill(originals[i].Elem(), "", before[i])
			values[i].Elem().Set(originals[i].Elem())
		}
		c := &ops.Call{Op: op, Arg: values[0].Interface(), Arg2: values[1].Interface(), Result: values[2].Interface()}
		in, out := translator{tenancy.Translator{Key: acme, Inbound: true}}, translator{tenancy.Translator{Key: acme}}
		if !in.request(c) || !out.response(c) {
			t.Errorf("%s has a type without a translation", op.Name)
		}
		for i := range values {
			if fields := differences(values[i], op.Name, after[i], true); fields != nil {
				t.Errorf("%s does not translate %v", op.Name, fields)
			}
			if fields := differences(originals[i], op.Name, before[i], false); fields != nil {
				t.Errorf("%s changes %v in shared memory", op.Name, fields)
			}
		}
	}
}

// stub is a broker that filters nothing.
type stub struct {
	api.Broker
	allowed api.Operations
}

func (s stub) AuthorizedOperations(api.ResourceType, string) api.Operations { return s.allowed }
func (stub) TopicName([16]byte) (string, bool)                              { return globex.Qualify("b"), true }

func (stub) Append(context.Context, api.AppendRequest) (r api.AppendResult, _ error) { return r, nil }
func (stub) Fetch(context.Context, api.FetchRequest) ([]api.FetchResult, error)      { return nil, nil }

func (stub) LogDir(context.Context) (d api.LogDir, _ error) {
	for _, name := range []string{acme.Qualify("a"), globex.Qualify("b"), "c"} {
		d.Replicas = append(d.Replicas, api.LocalReplica{TopicPartition: api.TopicPartition{Topic: name}})
	}
	return d, nil
}

func (stub) History(context.Context, api.HistoryRequest) ([]api.Series, error) {
	return []api.Series{{Name: acme.Qualify("a"), Points: []int64{1}}, {Name: "c", Points: []int64{100}},
		{Name: acme.Qualify("b"), Points: []int64{10, 20}}}, nil
}

func as(key tenancy.Key, allowed api.Operations) api.Broker {
	i := &Interceptor{Refused: func(api.Caller, api.Operation, api.ResourceType, string) {}}
	return ops.Chain(api.Open(stub{allowed: allowed}), i)(api.Caller{Principal: api.Principal{Name: key.Qualify("ada")}})
}

func TestForeignObjectsAreMissing(t *testing.T) {
	for want, b := range map[string]api.Broker{"a": as(acme, -1), "c": as("", 1<<api.OpDescribe),
		acme.Qualify("a") + globex.Qualify("b") + "c": as("", 1<<api.OpAlter)} {
		d, err := b.LogDir(t.Context())
		got := ""
		for _, r := range d.Replicas {
			got += r.Topic
		}
		if got != want {
			t.Errorf("replicas of %q, want %q: %v", got, want, err)
		}
	}
	if name, ok := as(acme, -1).TopicName([16]byte{}); ok || name != "" {
		t.Errorf("a foreign ID resolves to %q", name)
	}
	series, err := as(acme, -1).History(t.Context(), api.HistoryRequest{Type: api.ResourceCluster})
	if len(series) != 1 || !slices.Equal(series[0].Points, []int64{10, 21}) {
		t.Errorf("history: %v, %v", series, err)
	}
}

func TestOperationWithoutRuleIsRefused(t *testing.T) {
	_, err := ops.Invoke(t.Context(), as(acme, -1), &ops.Op{Name: "New"}, api.Log.Append, api.AppendRequest{})
	if api.CodeOf(err) != api.CodeClusterNotAuthorized {
		t.Fatal(err)
	}
}

// opaque has a name, and no method that translates it.
type opaque struct{ Topic string }

func TestTypeWithoutTranslationIsRefused(t *testing.T) {
	echo := func(_ api.Log, _ context.Context, req opaque) (opaque, error) { return req, nil }
	for _, rule := range []ops.Tenant{ops.InArg, ops.InResult} {
		got, err := ops.Invoke(t.Context(), as(acme, -1), &ops.Op{Name: "New", Tenant: rule}, echo, opaque{"secret"})
		if got != (opaque{}) || api.CodeOf(err) != api.CodeInternal {
			t.Errorf("rule %d: %v, %v", rule, got, err)
		}
	}
}

func TestErrorsKeepTheirMeaning(t *testing.T) {
	name := acme.Qualify("n")
	for _, err := range []error{api.Errorf(api.CodeNotLeader, "%s: %w", name, context.Canceled),
		mq.Refuse(mq.Locked, "%s: context canceled", name), fmt.Errorf("%s: %w", name, context.Canceled)} {
		got := acme.LocalError(err)
		if got.Error() != "n: context canceled" || api.CodeOf(got) != api.CodeOf(err) ||
			mq.RefusalOf(got) != mq.RefusalOf(err) || errors.Is(got, context.Canceled) != errors.Is(err, context.Canceled) {
			t.Errorf("%#v became %#v", err, got)
		}
	}
}

func TestDefaultTenantAllocatesNothing(t *testing.T) {
	b, fetch := as("", 0), api.FetchRequest{Partitions: make([]api.FetchPartition, 3)}
	appends := testing.AllocsPerRun(200, func() { _, _ = b.Append(t.Context(), api.AppendRequest{}) })
	fetches := testing.AllocsPerRun(200, func() { _, _ = b.Fetch(t.Context(), fetch) })
	if appends+fetches > 0 {
		t.Fatalf("%v allocations per append, %v per fetch", appends, fetches)
	}
}

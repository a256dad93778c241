package audit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/api/apitest"
)

var ada = api.Caller{Principal: api.Principal{Type: "User", Name: "ada"}, Host: "10.0.0.1", ClientID: "app",
	Listener: "GRPC"}

func open(t *testing.T, opts Options) *Log {
	t.Helper()
	if opts.Lost == nil {
		opts.Lost = func(int) {}
	}
	if opts.MaxBytes == 0 {
		opts.MaxBytes = 1 << 30
	}
	opts.Broker, opts.Logger = 1, hclog.NewNullLogger()
	l, err := Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func read(t *testing.T, path string) (events []Event) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
		var e Event
		if err := json.Unmarshal(s.Bytes(), &e); err != nil {
			t.Fatalf("%s: %v", s.Text(), err)
		}
		events = append(events, e)
	}
	return events
}

// ordinary are the methods that change nothing that an administrator is responsible for.
var ordinary = map[string]string{
	"AppendAnywhere": "records", "FetchAnywhere": "records", "ListOffsetAnywhere": "reads", "History": "reads",
	"Diagnose":          "reads",
	"ConsumerHeartbeat": "members do it", "CheckMember": "reads", "GroupSettings": "reads", "GroupsWithSettings": "reads",
	"Quorum":          "reads",
	"MayAlterCluster": "reads", "SendMessages": "records", "ReceiveMessages": "records", "SettleMessages": "workers do it",
	"CountMessages": "reads", "BrowseMessages": "reads", "DescribeQueue": "reads", "ListQueues": "reads",
	"ReceiveShared": "records", "SharePositions": "reads", "DescribeSubscription": "reads",
	"ListSubscriptions": "reads", "ListSubscribers": "reads",
	"Append": "records", "AppendAsync": "records", "Fetch": "records", "ListOffset": "reads",
	"InitProducer":               "producers do it",
	"FindTransactionCoordinator": "reads", "InitTransactions": "producers do it", "AddPartitions": "the same",
	"AddGroup":                 "the same",
	"CommitTransactionOffsets": "the same", "EndTransaction": "the same", "ListTransactions": "reads",
	"DescribeTransaction": "reads", "ListTransactionsHere": "reads", "ListGroupsHere": "reads",
	"FindCoordinator": "reads", "JoinGroup": "members do it", "SyncGroup": "the same", "JoinAndSync": "the same",
	"Heartbeat":  "the same",
	"LeaveGroup": "the same", "CommitOffsets": "the same", "FetchOffsets": "reads", "DescribeTopic": "reads",
	"ListTopics": "reads",
	"ListGroups": "reads", "DescribeGroup": "reads", "LogDir": "reads", "Producers": "reads", "Reassignments": "reads",
	"BrokerSettings": "reads", "TopicSettings": "reads", "AutoCreateTopics": "reads", "ListClients": "reads",
	"Metadata":        "reads",
	"MetadataChanged": "reads", "SyncMetadata": "reads", "TopicName": "reads", "Status": "reads", "DescribeUsers": "reads",
	"DescribeACLs": "reads", "AuthorizedOperations": "reads", "DescribeQuotas": "reads", "Throttled": "reads",
	"Busy": "reads", "AwaitCurrent": "reads",
}

// Every method of api.Broker is called. Each leaves one line, but for ordinary ones; and none has a secret in it.
func TestEveryChangeIsToldOf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	methods := reflect.TypeFor[api.Broker]()
	for i := range methods.NumMethod() {
		name := methods.Method(i).Name
		l := open(t, Options{Path: path})
		w := reflect.ValueOf(l.Watch(api.Open(noop{}))(ada))
		m := w.MethodByName(name)
		args := make([]reflect.Value, m.Type().NumIn())
		for j := range args {
			args[j] = apitest.Filled(m.Type().In(j), 4)
		}
		func() {
			defer func() { _ = recover() }() // ordinary ones end at a broker that is not there
			m.Call(args)
		}()
		l.Close()
		events := read(t, path)
		_, is := ordinary[name]
		switch {
		case is == (len(events) > 0), len(events) > 1:
			t.Errorf("%s leaves %d lines; ordinary: %t", name, len(events), is)
		case !is && (events[0].Kind != Change || events[0].Action != name || events[0].Principal != "User:ada" ||
			events[0].Host != "10.0.0.1"):
			t.Errorf("%s: %+v", name, events[0])
		}
		if b, _ := os.ReadFile(path); strings.Contains(string(b), "c2VjcmV0") { // secret, as JSON has bytes
			t.Errorf("%s tells a secret: %s", name, b)
		}
		_ = os.Remove(path)
	}
}

// Who tries the same again and again leaves two lines, and so do thousands of callers more than there is room for.
func TestRefusalsAreFolded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, Options{Path: path})
	for i := range 1000 {
		l.Refused(ada, api.OpRead, api.ResourceTopic, fmt.Sprint("t", i))
	}
	l.Refused(ada, api.OpWrite, api.ResourceTopic, "t")
	for i := range 10_000 {
		eve := ada
		eve.Host = fmt.Sprint("host ", i)
		l.Refused(eve, api.OpRead, api.ResourceTopic, "t")
	}
	l.Close()
	events := read(t, path)
	if len(events) > foldMax+onMax+5 {
		t.Fatalf("%d lines", len(events))
	}
	total := 0
	for i, e := range events {
		total += max(1, e.Repeated)
		if e.Action == "read" && e.Host == ada.Host && i >= onMax && (e.Repeated != 1000-onMax || len(e.On) != onMax) {
			t.Errorf("%+v", e)
		}
	}
	if total != 11_001 {
		t.Errorf("the lines stand for %d events, not 11001", total)
	}
}

// The file does not grow for ever, and no line is torn where it ends.
func TestFileIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, Options{Path: path, MaxBytes: 10_000})
	w := l.Watch(api.Open(noop{}))(ada)
	for i := range 500 {
		if err := w.DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: fmt.Sprint("t", i)}); err != nil {
			t.Fatal(err)
		}
	}
	l.Close()
	events := append(read(t, path+".1"), read(t, path)...)
	if last := events[len(events)-1]; last.On[0] != "topic t499" {
		t.Errorf("the last line is %+v", last)
	}
	for _, name := range []string{path, path + ".1"} {
		info, err := os.Stat(name)
		if err != nil || info.Size() > 10_000 || info.Mode().Perm() != 0o600 {
			t.Errorf("%v, %v", info, err)
		}
	}
}

// Changes go on when nobody takes the lines, and what is lost is counted.
func TestNobodyWaitsForTheTopic(t *testing.T) {
	var mu sync.Mutex
	lost := 0
	stuck := make(chan struct{})
	l := open(t, Options{
		Publish: func([][]byte) error { <-stuck; return errors.New("no leader") },
		Lost:    func(n int) { mu.Lock(); defer mu.Unlock(); lost += n },
	})
	w := l.Watch(api.Open(noop{}))(ada)
	for range 2 * queueMax {
		_ = w.DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: "t"})
	}
	close(stuck)
	l.Close()
	mu.Lock()
	defer mu.Unlock()
	if lost < 2*queueMax {
		t.Errorf("%d lines are counted as lost", lost)
	}
}

// A name that nobody has checked may be as long as a request. Whoever is refused must not push older lines out of the
// file with it.
func TestLongNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, Options{Path: path, MaxBytes: 1 << 20})
	_ = l.Watch(api.Open(noop{}))(ada).DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: "orders"})
	eve, long := ada, strings.Repeat("\x00", 1<<20)
	eve.ClientID = long
	for i := range 2 * onMax {
		l.Refused(eve, api.OpRead, api.ResourceTopic, fmt.Sprint(i, long))
	}
	l.Close()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(b) {
		if len(line) > lineMax+1 {
			t.Fatalf("a line has %d bytes", len(line))
		}
	}
	if events := read(t, path); len(events) != onMax+2 || events[0].Action != "DeleteTopic" {
		t.Errorf("%d lines, want the change, onMax refusals and their summary", len(events))
	}
}

// changesOf returns the changes that are logged when ada makes some calls.
func changesOf(t *testing.T, b api.Broker, calls func(api.Broker)) []Event {
	t.Helper()
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, Options{Path: path})
	calls(l.Watch(api.Open(b))(ada))
	l.Close()
	return read(t, path)
}

// A request with an empty list has no error, also for a caller who may do nothing. It must not look like a change.
func TestEmptyRequestsAreNoChanges(t *testing.T) {
	events := changesOf(t, noop{}, func(b api.Broker) {
		b.CreateACLs(t.Context(), nil)
		b.AlterQuotas(t.Context(), nil, false)
		b.Reassign(t.Context(), api.ReassignRequest{})
		b.ElectLeaders(t.Context(), api.ElectRequest{Partitions: []api.TopicPartition{}})
		b.ElectLeaders(t.Context(), api.ElectRequest{}) // all partitions
	})
	if len(events) != 1 || events[0].Action != "ElectLeaders" {
		t.Errorf("%+v", events)
	}
}

// keepsSecret refuses to delete the offsets of the topic "secret".
type keepsSecret struct{ noop }

func (keepsSecret) DeleteOffsets(_ context.Context, _ string, tps []api.TopicPartition) ([]error, error) {
	errs := make([]error, len(tps))
	for i, tp := range tps {
		if tp.Topic == "secret" {
			errs[i] = api.Errorf(api.CodeTopicNotAuthorized, "no")
		}
	}
	return errs, nil
}

// A partition that is refused does not hide that the offsets of others were deleted.
func TestPartlyRefusedChange(t *testing.T) {
	events := changesOf(t, keepsSecret{}, func(b api.Broker) {
		for _, tps := range [][]api.TopicPartition{{{Topic: "secret"}}, {{Topic: "secret"}, {Topic: "orders"}}} {
			if errs, err := b.DeleteOffsets(t.Context(), "g", tps); err != nil || len(errs) != len(tps) {
				t.Errorf("%v: %v, and %v for the whole request", tps, errs, err)
			}
		}
	})
	if len(events) != 1 || events[0].Outcome != succeeded || fmt.Sprint(events[0].On) != "[group g partition orders/0]" {
		t.Errorf("%+v", events)
	}
}

// A dry run can be told from offsets that were moved.
func TestDryRunOfReset(t *testing.T) {
	events := changesOf(t, noop{}, func(b api.Broker) {
		_, _ = b.ResetOffsets(t.Context(), api.ResetOffsetsRequest{Group: "g", DryRun: true})
	})
	if len(events) != 1 || events[0].Details["dry_run"] != true {
		t.Errorf("%+v", events)
	}
}

// The URL of a push endpoint often has the password or token that the endpoint asks for.
func TestPushEndpointKeepsItsSecrets(t *testing.T) {
	const endpoint = "https://ada:secret@example.com/push/secret?token=secret"
	set := map[string]string{api.PushEndpoint: endpoint}
	events := changesOf(t, noop{}, func(b api.Broker) {
		_ = b.AlterGroup(t.Context(), api.AlterGroupRequest{Group: "g", Set: set})
	})
	if got := fmt.Sprint(events); strings.Contains(got, "secret") || !strings.Contains(got, "https://example.com") {
		t.Error(got)
	}
	if set[api.PushEndpoint] != endpoint {
		t.Errorf("the caller's settings became %v", set)
	}
}

func TestCatalogObjectsAreNamedWithoutValues(t *testing.T) {
	writes := []api.ObjectWrite{{Kind: "k", Name: "a", Value: []byte(`{"secret":1}`)}, {Kind: "k", Name: "b"}}
	got := fmt.Sprint(changesOf(t, noop{}, func(b api.Broker) {
		_ = b.AlterGroup(t.Context(), api.AlterGroupRequest{Group: "g", Objects: writes})
	}))
	if strings.Contains(got, "secret") || !strings.Contains(got, "objects_deleted:[k b] objects_set:[k a]") {
		t.Error(got)
	}
}

package console

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	web "github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/client"
)

// actionSecret is every password of these tests.
const actionSecret = "correct horse 7c1f"

// actionCase is one use of an action. The cases run in order, and later ones use what earlier ones have created.
type actionCase struct {
	name    string
	audited string   // the action of its audit event
	fields  []string // pairs of names and values
	// found prepares what the action needs, and returns the fields whose values exist only at run time.
	found func(suite) []string
	// mayFail: a cluster of one broker without clients gives the action nothing to work on. The attempt is audited.
	mayFail bool
}

// actionCases must have a case for each action of the Operate page.
func actionCases(mirrorSource string) []actionCase {
	f := strings.Fields
	password := []string{"password", actionSecret, "password-again", actionSecret}
	reader := f("topic act-queue kind subscription reader act-billing")
	binding := f("exchange act-events kind queue destination act-queue key order.*")
	return []actionCase{
		{name: "create-topic", audited: "CreateTopic", fields: f("topic act-log partitions 1")},
		{name: "alter-topic", audited: "AlterTopic", fields: f("topic act-log settings retention.ms=3600000")},
		{name: "grow-topic", audited: "CreatePartitions", fields: f("topic act-log partitions 2")},
		{name: "publish-topic", audited: "ConsoleAction", fields: f("topic act-log value v headers a:b")},
		{name: "reset-offsets", audited: "ResetOffsets", fields: f("group act-group topic act-log to latest")},
		{name: "remove-member", audited: "ConsoleAction", fields: f("group act-group"), found: silentMember},
		{name: "delete-group", audited: "DeleteGroup", fields: f("group act-group")},

		{name: "create-queue", audited: "CreateTopic", fields: f("queue act-queue partitions 1")},
		{name: "publish-queue", audited: "ConsoleAction", fields: f("queue act-queue value v")},
		{name: "publish-exchange", audited: "ConsoleAction", fields: f("routing-key act-queue value v headers a:b")},
		{name: "pause-reader", audited: "AlterReader", fields: reader, found: subscribeBilling},
		{name: "resume-reader", audited: "AlterReader", fields: reader},
		{name: "reset-reader", audited: "AlterReader", fields: slices.Concat(reader, f("to earliest"))},
		{name: "delete-reader", audited: "AlterReader", fields: reader},
		{name: "purge-queue", audited: "PurgeQueue", fields: f("queue act-queue")},
		{name: "redrive", audited: "Redrive", fields: f("queue act-queue.dead")},

		{name: "create-exchange", audited: "DeclareExchange", fields: f("exchange act-events type topic")},
		{name: "create-binding", audited: "AlterBinding", fields: binding},
		{name: "delete-binding", audited: "AlterBinding", fields: binding},
		{name: "delete-exchange", audited: "DeleteExchange", fields: f("exchange act-events")},
		{name: "create-policy", audited: "AlterPolicy", fields: f(`policy act pattern ^none definition {"max-length":9}`)},
		{name: "delete-policy", audited: "AlterPolicy", fields: f("policy act")},

		{name: "pause-table", audited: "AlterReader", fields: f("topic act-table"), found: runningTable},
		{name: "resume-table", audited: "ResumeTable", fields: f("topic act-table")},
		{name: "drop-table", audited: "DropTable", fields: f("topic act-table keep-files 1")},

		{name: "publish-mqtt", audited: "ConsoleAction", fields: f("topic act/a value v retain 1")},
		{name: "delete-retained", audited: "DeleteMQTTRetained", fields: f("topic act/a"), mayFail: true},
		{name: "delete-mqtt-session", audited: "DeleteMQTTSessions", fields: f("client act-device"), mayFail: true},
		{name: "close-connection", audited: "CloseClientConnection", found: connectionToClose},

		{name: "register-schema", audited: "RegisterSchema", fields: f(`subject act-value type avro schema "int"`)},
		{name: "set-compatibility", audited: "AlterSchemaConfig", fields: f("subject act-value compatibility full")},
		{name: "delete-schema", audited: "DeleteSchemas", fields: f("subject act-value")},

		{name: "create-user", audited: "AlterUser", fields: slices.Concat(f("user act-ada"), password)},
		{name: "set-password", audited: "AlterUser", fields: slices.Concat(f("user act-ada"), password)},
		{name: "add-acls", audited: "CreateACLs", fields: f("principal User:act-ada operation read,write topic act-log")},
		{name: "delete-acl", audited: "DeleteACLs",
			fields: f("principal User:act-ada operation read resource topic name act-log")},
		{name: "set-quota", audited: "AlterQuotas", fields: f("principal User:act-ada produce-bytes 1MiB")},
		{name: "remove-quota", audited: "AlterQuotas", fields: f("principal User:act-ada")},
		{name: "delete-user", audited: "AlterUser", fields: f("user act-ada remove-acls 1")},

		{name: "create-tenant", audited: "CreateTenant", fields: slices.Concat(f("tenant act admin ada"), password)},
		{name: "alter-tenant", audited: "AlterTenant", fields: f("tenant act stored-bytes 1GiB partitions 5")},
		{name: "delete-tenant", audited: "DeleteTenant", fields: f("tenant act")},

		{name: "create-backup", audited: "CreateBackup"},
		{name: "verify-backup", audited: "VerifyBackup", found: onlyBackup},
		{name: "restore-topic", audited: "RestoreTopic", fields: f("topic act-log new-topic copy"), found: onlyBackup},
		{name: "delete-backup", audited: "DeleteBackup", found: onlyBackup},

		{name: "create-mirror", audited: "CreateMirror", fields: f("mirror dr topics mirrored source " + mirrorSource)},
		{name: "pause-mirror", audited: "PauseMirror", fields: f("mirror dr")},
		{name: "resume-mirror", audited: "ResumeMirror", fields: f("mirror dr")},
		{name: "promote-mirror", audited: "PromoteMirror", fields: f("mirror dr mode force")},
		{name: "delete-mirror", audited: "DeleteMirror", fields: f("mirror dr")},

		{name: "alter-brokers", audited: "AlterBroker", fields: f("settings num.partitions=2")},
		{name: "rebalance", audited: "Rebalance", mayFail: true},
		{name: "elect", audited: "ElectLeaders"},
		{name: "reassign", audited: "Reassign", fields: f("topic act-log partition 0 replicas 1"), mayFail: true},
		{name: "decommission", audited: "Decommission", fields: f("broker 1"), mayFail: true},
		{name: "recommission", audited: "Recommission", fields: f("broker 1"), mayFail: true},
		{name: "delete-topic", audited: "DeleteTopic", fields: f("topic act-log")},
	}
}

func silentMember(s suite) []string {
	joined, err := s.b.JoinAndSync(s.Context(), api.NativeJoinRequest{Topics: []string{"act-log"},
		MemberRef: api.MemberRef{Group: "act-group", Generation: -1}, SessionTimeout: 5 * time.Minute})
	s.must(err)
	return []string{"member", joined.MemberID}
}

func subscribeBilling(s suite) []string {
	s.must(s.root().client().Subscription("act-queue", "act-billing").CreateAsQueue(s.Context(),
		client.SubscriptionQueueSpec{}))
	return nil
}

func runningTable(s suite) []string {
	createTable(s, s.root(), "act-table")
	return nil
}

func onlyBackup(s suite) []string {
	list, err := s.admin.ListBackups(s.Context())
	if err != nil || len(list) != 1 {
		s.Fatalf("the backups are %v, %v", list, err)
	}
	return []string{"backup", list[0].ID}
}

func connectionToClose(s suite) []string {
	s.ok(stomp.Connect(dialListener(s.root(), "stomp"), "", "", ""))
	return []string{"id", openConnection(s, client.ClientConnectionFilter{Protocol: "stomp"}).ID}
}

// Each action is refused to a user without ACLs and in read-only mode, changes nothing in its preview, and is audited.
func TestEveryAction(t *testing.T) {
	s := start(t, 1)
	source := brokertest.Start(t, brokertest.Options{Brokers: 1})
	source.CreateTopic("mirrored", 1, 1)
	everything := []api.ACL{allow(api.OpAll, api.ResourceCluster, api.ClusterName),
		allow(api.OpAll, api.ResourceTopic, "*"), allow(api.OpAll, api.ResourceGroup, "*"),
		allow(api.OpAll, api.ResourceSubject, "*"), allow(api.OpAll, api.ResourceMQTTTopic, "*")}
	operator, previewer, nobody := s.user("operator", everything...), s.user("previewer", everything...), s.user("nobody")
	readOnly := readOnlyConsole(previewer)

	var offered, tried []string
	for _, m := range regexp.MustCompile(`/do\?action=([a-z-]+)`).FindAllStringSubmatch(operator.shows("/operate"), -1) {
		offered = append(offered, m[1])
	}
	for _, c := range actionCases(source.Broker(1).KafkaAddr()) {
		tried = append(tried, c.name)
		if c.found != nil {
			c.fields = slices.Concat(c.fields, c.found(s))
		}
		before := recordsOfActions(s)
		if status, page := nobody.post(c.name, c.fields...); status != http.StatusForbidden {
			t.Errorf("%s without ACLs: status %d:\n%s", c.name, status, page)
		}
		c.checkReadOnly(t, readOnly)
		pins := c.pinsOfPreview(previewer)
		if after := recordsOfActions(s); after != before {
			t.Errorf("%s has written records before its confirmation: %s, then %s", c.name, before, after)
		}
		c.confirm(operator, pins)
	}
	slices.Sort(offered)
	slices.Sort(tried)
	if !slices.Equal(slices.Compact(offered), tried) {
		t.Errorf("the console offers %v, and actionCases has %v", offered, tried)
	}
	for _, e := range auditEvents(s) {
		isDryRun := e.Details["validate_only"] == true || e.Details["dry_run"] == true || e.Action == "CheckPromotion"
		mayChange := e.Principal != previewer.principal.String() && e.Principal != nobody.principal.String()
		if e.Kind == audit.Change && !isDryRun && !mayChange {
			t.Errorf("a preview or a refused request has changed something: %+v", e)
		}
		if strings.Contains(fmt.Sprint(e), actionSecret) {
			t.Errorf("the audit log has a password: %+v", e)
		}
	}
}

// readOnlyConsole serves every request as a user, in read-only mode.
func readOnlyConsole(u user) http.Handler {
	return web.New(web.Options{Mode: web.ReadOnly, Access: func(api.Caller) api.Broker { return u.broker() }})
}

func askHandler(h http.Handler, method, path, form string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(form))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp := httptest.NewRecorder()
	h.ServeHTTP(resp, req)
	return resp
}

func (c actionCase) checkReadOnly(t *testing.T, console http.Handler) {
	form := formOf(c.name, c.fields).Encode()
	if resp := askHandler(console, http.MethodPost, "/do", form); resp.Code != http.StatusMethodNotAllowed {
		t.Errorf("%s in read-only mode: status %d", c.name, resp.Code)
	}
	resp := askHandler(console, http.MethodPost, "/preview", form+"&plan=1")
	if page := resp.Body.String(); resp.Code != http.StatusOK || strings.Contains(page, confirmationForm) {
		t.Errorf("the preview of %s in read-only mode: status %d:\n%s", c.name, resp.Code, page)
	}
}

const confirmationForm = `method="post" action="/do"`

var pinInput = regexp.MustCompile(`name="(pin\.[a-z]+)" value="([^"]*)"`)

// pinsOf returns the fields that a preview adds to its confirmation.
func pinsOf(page string) (fields []string) {
	for _, m := range pinInput.FindAllStringSubmatch(page, -1) {
		fields = append(fields, m[1], html.UnescapeString(m[2]))
	}
	return fields
}

// pinsOfPreview also sends the secrets, which the preview must ignore.
func (c actionCase) pinsOfPreview(u user) []string {
	words := []string{"!" + actionSecret}
	if !c.mayFail {
		words = append(words, `id="plan"`, "!This cannot be done")
	}
	return pinsOf(u.shows(preview(c.name, c.fields...), words...))
}

func (c actionCase) confirm(u user, pins []string) {
	s, fields := u.s, slices.Concat(c.fields, pins)
	earlier := len(auditEvents(s))
	if c.mayFail {
		u.post(c.name, fields...)
	} else if next := u.does(c.name, fields...); strings.HasPrefix(next, "/job") {
		u.shows(next, "Finished after")
	} else {
		u.shows(next)
	}
	s.c.Eventually("the audit event of "+c.name, func() error {
		events := auditEvents(s)[earlier:]
		for _, e := range events {
			if e.Kind == audit.Change && e.Action == c.audited && e.Principal == u.principal.String() &&
				e.Listener == web.Listener {
				return nil
			}
		}
		return fmt.Errorf("no %s in %+v", c.audited, events)
	})
}

// auditEvents returns the complete lines of the audit log.
func auditEvents(s suite) (events []audit.Event) {
	log, err := os.ReadFile(s.auditLog)
	s.must(err)
	for line := range strings.Lines(string(log)) {
		if strings.HasSuffix(line, "\n") {
			var e audit.Event
			s.must(json.Unmarshal([]byte(line), &e))
			events = append(events, e)
		}
	}
	return events
}

// recordsOfActions counts the records of the test's topics, whose writes the audit log does not show.
func recordsOfActions(s suite) string {
	var counts []int64
	for _, topic := range []string{"act-log", "act-queue"} {
		var count int64
		d, _ := s.b.DescribeTopic(s.Context(), topic) // it does not exist in all steps
		for _, p := range d.Partitions {
			count += max(int64(p.HighWatermark), 0)
		}
		counts = append(counts, count)
	}
	return fmt.Sprint(counts)
}

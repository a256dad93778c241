package console

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
)

// mqttCommand returns an mqtt command for a client ID or an MQTT topic, which may look like a flag.
func mqttCommand(verb, name string) string {
	if strings.HasPrefix(name, "-") {
		return command("mqtt", verb, "--", name)
	}
	return command("mqtt", verb, name)
}

// onward links the pages of a list that is read from a name on, and whose length is not known.
type onward struct{ First, Next string }

// onwardOf takes the path of the list's first page, and the name after which the next page begins, which may be empty.
func onwardOf(q *request, first, next string) (o onward) {
	if q.FormValue("after") != "" {
		o.First = first
	}
	if next != "" {
		o.Next = first + "&" + strings.TrimPrefix(link("", "after", next), "?")
	}
	return o
}

type mqttSessionsView struct {
	Prefix  string
	Rows    []mqttSessionRow
	Onward  onward
	Command string
}

type mqttSessionRow struct{ mqtt.SessionInfo }

// State says whether the client is connected, or for how long it has not been.
func (r mqttSessionRow) State() string {
	if r.Connected {
		return "connected"
	}
	return "offline for " + durationOf(max(0, time.Since(time.UnixMilli(r.DisconnectedMs))).Truncate(time.Second))
}

// Expires says when the expiry that the client has asked for ends the session.
func (r mqttSessionRow) Expires() string {
	expiry := time.Duration(r.Expiry) * time.Second
	switch {
	case r.Expiry == mqtt.NeverExpires:
		return "never"
	case r.Expiry == 0:
		return "on disconnect"
	case r.Connected:
		return durationOf(expiry) + " after a disconnect"
	}
	return "in " + durationOf(max(0, time.Until(time.UnixMilli(r.DisconnectedMs).Add(expiry))).Truncate(time.Second))
}

func mqttSessionsPage(q *request) (any, string, error) {
	v := &mqttSessionsView{Prefix: q.FormValue("prefix"), Command: command("mqtt", "sessions")}
	if v.Prefix != "" {
		v.Command = command("mqtt", "sessions", "--prefix="+v.Prefix)
	}
	page, err := mqtt.ListSessions(q.Context(), q.broker.(api.Broker),
		mqtt.ListRequest{Prefix: v.Prefix, After: q.FormValue("after")})
	if err != nil {
		return nil, "", err
	}
	if len(page.Sessions) > perPage {
		page.Sessions, page.Next = page.Sessions[:perPage], page.Sessions[perPage-1].ClientID
	}
	for _, s := range page.Sessions {
		v.Rows = append(v.Rows, mqttSessionRow{s})
	}
	v.Onward = onwardOf(q, link("/mqtt", "prefix", v.Prefix), page.Next)
	return v, "", nil
}

type mqttSessionView struct {
	Pager
	Session    mqttSessionRow
	Mirror     string
	Will       mqtt.WillInfo
	WillDelay  time.Duration
	Filters    []mqtt.Subscription
	Unlisted   int // subscriptions beyond mqtt.FiltersListedMax
	Backlogs   []mqttBacklogRow
	MoreTopics bool
	Command    string
}

type mqttBacklogRow struct {
	mqtt.TopicBacklog
	Age time.Duration
}

func mqttSessionPage(q *request) (any, string, error) {
	id := q.FormValue("client")
	d, err := mqtt.DescribeSession(q.Context(), q.broker.(api.Broker), id)
	if err != nil {
		return nil, id, err
	}
	v := &mqttSessionView{Session: mqttSessionRow{d.SessionInfo}, Mirror: d.Mirror, Will: d.Will,
		WillDelay: time.Duration(d.Will.Delay) * time.Second, Unlisted: int(d.Subscriptions) - len(d.Filters),
		MoreTopics: d.MoreTopics, Command: mqttCommand("session", id)}
	v.Filters, v.Pager = choose(q, d.Filters, func(s mqtt.Subscription) string { return s.Filter })
	for _, b := range d.Backlogs {
		v.Backlogs = append(v.Backlogs, mqttBacklogRow{b, time.Duration(b.AgeMs) * time.Millisecond})
	}
	return v, id, nil
}

type mqttRetainedView struct {
	Filter  string
	Rows    []mqttRetainedRow
	Onward  onward
	Command string
}

type mqttRetainedRow struct {
	Topic, ClientID, ContentType string
	QoS                          byte
	PublishedMs, ExpiresMs       int64
	Payload                      content
	Properties                   []mqtt.Property
}

// retainedPropertiesShown bounds the user properties that a page shows of one message.
const retainedPropertiesShown = 20

func mqttRetainedPage(q *request) (any, string, error) {
	v := &mqttRetainedView{Filter: cmp.Or(q.FormValue("filter"), "#")}
	v.Command = command("mqtt", "retained", "--filter", v.Filter)
	page, err := mqtt.ListRetained(q.Context(), q.broker.(api.Broker), v.Filter, q.FormValue("after"))
	if err != nil {
		return nil, "", err
	}
	for _, m := range page.Messages {
		v.Rows = append(v.Rows, mqttRetainedRow{Topic: m.Topic, ClientID: m.ClientID, ContentType: m.ContentType,
			QoS: m.QoS, PublishedMs: m.Time.UnixMilli(), ExpiresMs: m.ExpiresMs(), Payload: contentOf(m.Payload),
			Properties: m.Properties[:min(len(m.Properties), retainedPropertiesShown)]})
	}
	v.Onward = onwardOf(q, link("/mqtt/retained", "filter", v.Filter), page.Next)
	return v, "", nil
}

var mqttActions = []action{
	{
		Name: "delete-mqtt-session", Group: "MQTT", Title: "Delete an MQTT session", Button: "Delete session", Danger: true,
		Does: "mqtt delete-sessions", plan: planDeleteMQTTSession, run: runDeleteMQTTSession,
		About:  "Deletes a session with its subscriptions and backlog, disconnects its client and publishes its will.",
		Fields: []field{{Name: "client", Label: "Client ID", Kind: "exact"}},
	},
	{
		Name: "delete-retained", Group: "MQTT", Title: "Delete a retained message", Button: "Delete message", Danger: true,
		Does: "mqtt delete-retained", plan: planDeleteRetained, run: runDeleteRetained,
		About:  "Publishes an empty retained message, so that new subscribers of the topic get none.",
		Fields: []field{{Name: "topic", Label: "MQTT topic", Kind: "exact", Hint: "One topic, without wildcards."}},
	},
}

func planDeleteMQTTSession(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := mqtt.DescribeSession(ctx, b.(api.Broker), f["client"])
	if err != nil {
		return plan{}, err
	}
	if d.Mirror != "" {
		return plan{}, api.Errorf(api.CodePolicyViolation, "the session follows the mirror %s: delete it at the source",
			d.Mirror)
	}
	// The state has the name, because a browser rewrites the line breaks in the fields of a form.
	p := plan{Command: mqttCommand("delete-sessions", d.ClientID), State: fmt.Sprintln(d.ClientID, d.User, d.Connected),
		Text: fmt.Sprintf("Deletes the session of %s with %s and its backlog.", d.ClientID,
			plural(d.Subscriptions, "stored subscription"))}
	if d.Connected {
		p.Text += " Its client is disconnected."
	}
	if d.Will.Topic != "" {
		p.Text += " Its will is published to " + d.Will.Topic + "."
	}
	p.Heads = []string{"Topic", "Backlog"}
	for _, backlog := range d.Backlogs {
		p.row(backlog.Topic, countOf(backlog.Messages))
	}
	return p, nil
}

func runDeleteMQTTSession(ctx context.Context, b Broker, f form) (string, error) {
	deleted, err := mqtt.DeleteSessions(ctx, b.(api.Broker), mqtt.DeleteRequest{ClientIDs: []string{f["client"]}})
	if err == nil && len(deleted) == 0 {
		err = api.Errorf(api.CodeUnknownGroup, "the client ID %q has no session, or one that follows a mirror", f["client"])
	}
	return "/mqtt", err
}

func planDeleteRetained(ctx context.Context, b Broker, f form) (plan, error) {
	topic := f["topic"]
	if strings.ContainsAny(topic, "+#") {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "%.100q has a wildcard: name one topic", topic)
	}
	page, err := mqtt.ListRetained(ctx, b.(api.Broker), topic, "")
	if err != nil {
		return plan{}, err
	}
	if len(page.Messages) == 0 {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "%.100q has no retained message that you may read", topic)
	}
	m := page.Messages[0]
	p := plan{Command: mqttCommand("delete-retained", topic), State: topic + m.Time.UTC().String() + string(m.Payload),
		Text: "Deletes the retained message of " + topic + ". Current subscribers receive an empty message."}
	p.Heads = []string{"Published", "Size", "Payload"}
	p.row(timeOf(m.Time.UnixMilli()), bytesOf(int64(len(m.Payload))), contentOf(m.Payload).Short)
	return p, nil
}

func runDeleteRetained(ctx context.Context, b Broker, f form) (string, error) {
	deleted, err := mqtt.DeleteRetained(ctx, b.(api.Broker), f["topic"])
	if err == nil && !deleted {
		err = api.Errorf(api.CodeInvalidRequest, "%.100q has no retained message", f["topic"])
	}
	return "/mqtt/retained", err
}

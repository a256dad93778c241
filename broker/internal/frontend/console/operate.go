package console

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// action is something that changes the cluster. It shows what it will do before it does it, and which command does the
// same.
type action struct {
	Name, Title, About string
	Does               string // the command that does the same
	Group              string // of the list of actions
	Danger             bool   // cannot be undone
	Button             string
	Fields             []field
	// now lists what the action is about, beside its form; nil: nothing.
	now func(context.Context, Broker) (table, error)
	// plan checks the form and says what would happen. It changes nothing.
	plan func(context.Context, Broker, form) (plan, error)
	// run does it, and returns the page that shows the outcome.
	run func(context.Context, Broker, form) (next string, err error)
}

type field struct {
	Name, Label, Hint string
	Kind              string // of an input; area: several lines; else a choice of Options
	Options           []option
	Optional          bool
}

// clean takes away blanks around what was filled in. A group's name stays as it is: it may begin or end with blanks,
// and without them it names another group. The same holds for a field of the kind "exact".
func (f field) clean(value string) string {
	if f.Name == groupField.Name || f.Kind == "exact" {
		return value
	}
	return strings.TrimSpace(value)
}

type option struct{ Value, Label string }

// form is what was filled in.
type form map[string]string

// number is the value of a field, 0 if it is empty.
func (f form) number(name string) (int32, error) {
	if f[name] == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(f[name], 10, 32)
	if err != nil {
		return 0, api.Errorf(api.CodeInvalidRequest, "%s: %q is not a number", name, f[name])
	}
	return int32(n), nil
}

func (f form) broker() (api.BrokerID, error) {
	n, err := f.number("broker")
	if err == nil && f["broker"] == "" {
		err = api.Errorf(api.CodeInvalidRequest, "a broker ID is required: see the Cluster page")
	}
	return api.BrokerID(n), err
}

// settings are lines of KEY=VALUE. Those without a value go back to their defaults.
func (f form) settings() (set map[string]string, unset []string, flags []string, err error) {
	set = map[string]string{}
	for line := range strings.Lines(f["settings"]) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case !ok:
			return nil, nil, nil, api.Errorf(api.CodeInvalidRequest,
				"%q: write KEY=VALUE, one per line; KEY= restores the default", line)
		case value == "":
			unset, flags = append(unset, key), append(flags, "--unset", key)
		default:
			set[key], flags = value, append(flags, "--set", key+"="+value)
		}
	}
	return set, unset, flags, nil
}

// plan is what an action would do.
type plan struct {
	Text string
	table
	Command string
	Nothing bool // there is nothing to do
}

type table struct {
	Heads []string
	Rows  [][]string
	More  int // rows that are not shown
}

const tableRows = 100

func (t *table) row(cells ...string) {
	if len(t.Rows) == tableRows {
		t.More++
		return
	}
	t.Rows = append(t.Rows, cells)
}

var (
	topicField    = field{Name: "topic", Label: "Topic", Kind: "text"}
	groupField    = field{Name: "group", Label: "Group", Kind: "text"}
	queueField    = field{Name: "queue", Label: "Queue", Kind: "text"}
	brokerField   = field{Name: "broker", Label: "Broker", Kind: "number"}
	settingsField = field{
		Name: "settings", Label: "Settings", Kind: "area", Optional: true,
		Hint: "KEY=VALUE, one per line, such as retention.ms=86400000. KEY= restores the default.",
	}
)

// brokerActions is the group of actions that tenants cannot use.
const brokerActions = "Brokers"

// actions are all actions, in the order of the Operate page.
var actions = slices.Concat(
	topicActions,
	groupActions,
	queueActions,
	mqttActions,
	connectionActions,
	clusterActions,
)

func (a *action) offeredTo(q *request) bool { return a.Group != brokerActions || !q.ofTenant() }

func actionOf(q *request, name string) (*action, error) {
	i := slices.IndexFunc(actions, func(a action) bool { return a.Name == name })
	if i < 0 {
		return nil, api.Errorf(api.CodeInvalidRequest, "there is no action %q", name)
	}
	if !actions[i].offeredTo(q) {
		return nil, api.Errorf(api.CodeClusterNotAuthorized, "this action is not available to the users of a tenant")
	}
	return &actions[i], nil
}

type operateView struct {
	Groups  []actionGroup
	Moves   []api.Reassignment
	Command string
}

type actionGroup struct {
	Title   string
	Actions []action
}

func operatePage(q *request) (any, string, error) {
	v := &operateView{Command: command("--help")}
	for _, a := range actions {
		if !a.offeredTo(q) {
			continue
		}
		if len(v.Groups) == 0 || v.Groups[len(v.Groups)-1].Title != a.Group {
			v.Groups = append(v.Groups, actionGroup{Title: a.Group})
		}
		g := &v.Groups[len(v.Groups)-1]
		g.Actions = append(g.Actions, a)
	}
	v.Moves, _ = q.broker.Reassignments(q.Context(), nil) // not for everybody
	return v, "", nil
}

type doView struct {
	*action
	Form    form
	Plan    *plan
	Now     table
	Refused string
}

// Help is the command for who wants to know more before the form is filled in.
func (a *action) Help() string { return "flotilla " + a.Does + " --help" }

// doPage shows the form of an action and, once it is filled in, what it would do.
func doPage(q *request) (any, string, error) {
	a, err := actionOf(q, q.FormValue("action"))
	if err != nil {
		return nil, "", err
	}
	v := &doView{action: a, Form: form{}}
	for _, f := range a.Fields {
		v.Form[f.Name] = f.clean(q.FormValue(f.Name))
	}
	if a.now != nil {
		if v.Now, err = a.now(q.Context(), q.broker); err != nil {
			return nil, a.Title, err
		}
	}
	if q.FormValue("plan") == "" && len(a.Fields) > 0 {
		return v, a.Title, nil
	}
	p, err := a.plan(q.Context(), q.broker, v.Form)
	if err != nil {
		v.Refused = err.Error()
	} else {
		v.Plan = &p
	}
	return v, a.Title, nil
}

// perform does what the page before has shown.
func perform(q *request) (string, error) {
	a, err := actionOf(q, q.PostFormValue("action"))
	if err != nil {
		return "", err
	}
	f := form{}
	for _, one := range a.Fields {
		f[one.Name] = one.clean(q.PostFormValue(one.Name))
	}
	return a.run(q.Context(), q.broker, f)
}

func topicLink(name string) string { return link("/topic", "name", name) }

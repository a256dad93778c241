package console

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
	parseunits "github.com/flotilla-log/flotilla/proto/units"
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
	// Post sends the first form by POST, because it may not fit into a URL.
	Post bool
	// AuditAs is for an action whose calls have no audit events. It is the kind of resource that the first field names.
	AuditAs string
	// now lists what the action is about, beside its form; nil: nothing.
	now func(context.Context, Broker) (table, error)
	// plan checks the form and says what would happen. It changes nothing.
	plan func(context.Context, Broker, form) (plan, error)
	// run does it, and returns the page that shows the outcome.
	run func(context.Context, Broker, form) (next string, err error)
	// job replaces run for an action that may take long. It continues after the request.
	job func(context.Context, api.Broker, form) (jobResult, error)
}

type field struct {
	Name, Label, Hint string
	// Kind is one of these:
	//
	//	text, number, area   one line, or several for area, without the blanks around it
	//	exact, text-block    one line, or several for text-block, with its blanks
	//	choice, check        one of Options; a checkbox
	//	secret, secret-area  asked for only by the confirmation, and never shown
	Kind     string
	Options  []option
	Optional bool
	// With names the field without which a secret is not asked for.
	With string
}

func (f field) isSecret() bool { return f.Kind == "secret" || f.Kind == "secret-area" }

// clean takes away blanks around what was filled in. A group's name stays as it is: it may begin or end with blanks,
// and without them it names another group. The same holds for a field of the kind "exact".
func (f field) clean(value string) string {
	switch {
	case f.Name == groupField.Name, f.Kind == "exact", f.Kind == "secret":
		return value
	case f.Kind == "text-block":
		return strings.ReplaceAll(value, "\r\n", "\n") // browsers send each line break as CR LF
	}
	return strings.TrimSpace(value)
}

type option struct{ Value, Label string }

// optionsOf returns options whose labels are their values.
func optionsOf(values ...string) (out []option) {
	for _, v := range values {
		out = append(out, option{v, v})
	}
	return out
}

// form is what was filled in.
type form map[string]string

// checked is the value of a checkbox that is checked.
const checked = "1"

func checkedIf(condition bool) string {
	if condition {
		return checked
	}
	return ""
}

func (f form) isChecked(name string) bool { return f[name] != "" }

// require refuses a form in which one of the fields is empty.
func (f form) require(names ...string) error {
	for _, name := range names {
		if f[name] == "" {
			return api.Errorf(api.CodeInvalidRequest, "the field %q is required", name)
		}
	}
	return nil
}

// flags returns --NAME VALUE for each of the fields that is not empty.
func (f form) flags(names ...string) (words []string) {
	for _, name := range names {
		if f[name] != "" {
			words = append(words, "--"+name, f[name])
		}
	}
	return words
}

// switches returns --NAME for each of the checkboxes that is checked.
func (f form) switches(names ...string) (words []string) {
	for _, name := range names {
		if f.isChecked(name) {
			words = append(words, "--"+name)
		}
	}
	return words
}

// size is the value of a field in bytes, 0 if it is empty.
func (f form) size(name string) (int64, error) {
	if f[name] == "" {
		return 0, nil
	}
	n, err := parseunits.ParseSize(f[name])
	if err != nil {
		return 0, api.Errorf(api.CodeInvalidRequest, "%s: %v", name, err)
	}
	return n, nil
}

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

// duration is the value of a field, and its text for a command. A number without a unit is in seconds.
func (f form) duration(name string) (d time.Duration, text string, err error) {
	text = f[name]
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		text += "s"
	}
	d, err = parseunits.ParseDuration(text)
	if err != nil {
		return 0, "", api.Errorf(api.CodeInvalidRequest, "%s: %v", name, err)
	}
	return d, text, nil
}

func (f form) broker() (api.BrokerID, error) {
	if f["broker"] == "" {
		return 0, api.Errorf(api.CodeInvalidRequest, "a broker ID is required: see the Cluster page")
	}
	id, err := input.BrokerID(f["broker"])
	if err != nil {
		return 0, api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	return api.BrokerID(id), nil
}

// settings are lines of KEY=VALUE. Those without a value go back to their defaults.
func (f form) settings() (set map[string]string, unset []string, flags []string, err error) {
	var pairs []string
	for line := range strings.Lines(f["settings"]) {
		line = strings.TrimSpace(line)
		if key, value, ok := strings.Cut(line, "="); ok {
			line = strings.TrimSpace(key) + "=" + strings.TrimSpace(value)
		}
		if line != "" {
			pairs = append(pairs, line)
		}
	}
	set, err = input.Settings(pairs)
	if err != nil {
		return nil, nil, nil, api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	for _, pair := range pairs {
		if key, value, _ := strings.Cut(pair, "="); value == "" {
			delete(set, key)
			unset = append(unset, key)
			flags = append(flags, "--unset", key)
		} else {
			flags = append(flags, "--set", pair)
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
	Notes   []string
	// Warnings are notes that stand out. Links lead to actions that may have to come first.
	Warnings []string
	Links    []anchor
	Diff     comparison
	// Refusal says why the action would fail. Unlike an error, it is shown with the rest of the plan.
	Refusal string
	// State describes what the action acts on. Unless it is empty, the confirmation plans again, and is refused if the
	// state differs.
	State string
	// Pins are passed to run, under their names with pinPrefix.
	Pins form
}

type table struct {
	Heads []string
	Rows  [][]string
	More  int // rows that are not shown
	// TimeColumn has results of timeOf, which the browser shows in its zone. 0: there is no such column.
	TimeColumn int
}

const tableRows = 100

func (t *table) row(cells ...string) {
	if len(t.Rows) == tableRows {
		t.More++
		return
	}
	t.Rows = append(t.Rows, cells)
}

// tableOfOne turns the single row of a wide list into a table that fits beside a form. It leaves out empty cells.
func tableOfOne(heads, cells []string) table {
	t := table{Heads: []string{heads[0], cells[0]}}
	for i := 1; i < len(heads); i++ {
		if cells[i] != "" {
			t.row(heads[i], cells[i])
		}
	}
	return t
}

var (
	topicField    = field{Name: "topic", Label: "Topic", Kind: "text"}
	groupField    = field{Name: "group", Label: "Group", Kind: "text"}
	queueField    = field{Name: "queue", Label: "Queue", Kind: "text"}
	brokerField   = field{Name: "broker", Label: "Broker", Kind: "number"}
	settingsField = field{
		Name: "settings", Label: "Settings", Kind: "area", Optional: true,
		Hint: "KEY=VALUE, one per line, such as retention.ms=3d. KEY= restores the default.",
	}
)

const brokerActions = "Brokers"

// operatorGroups are the groups of actions that tenants cannot use.
var operatorGroups = []string{brokerActions, quotaGroup, tenantGroup, backupGroup, mirrorGroup}

// actions are all actions, in the order of the Operate page.
var actions = slices.Concat(
	topicActions,
	groupActions,
	queueActions,
	routingActions,
	readerActions,
	tableActions,
	mqttActions,
	connectionActions,
	publishActions,
	schemaActions,
	userActions,
	aclActions,
	quotaActions,
	clusterActions,
	tenantActions,
	backupActions,
	mirrorActions,
)

func (a *action) offeredTo(q *request) bool {
	return !q.ofTenant() || !slices.Contains(operatorGroups, a.Group)
}

// whole returns the caller's broker with the operations that Broker lacks. Options.Access returns nothing less.
func whole(b Broker) api.Broker { return b.(api.Broker) }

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
	Jobs    []job
	Command string
}

type actionGroup struct {
	Title   string
	Actions []action
}

func operatePage(q *request) (any, string, error) {
	v := &operateView{Command: command("--help"), Jobs: q.jobs.of(q.who)}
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

func topicLink(name string) string { return link("/topic", "name", name) }

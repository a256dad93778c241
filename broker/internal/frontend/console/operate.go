package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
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
// and without them it names another group.
func (f field) clean(value string) string {
	if f.Name == groupField.Name {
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

var actions = []action{
	{
		Name: "create-topic", Group: "Topics", Title: "Create a topic", Button: "Create",
		Does: "topic create", plan: planCreate, run: runCreate,
		About: "A topic with its partitions, spread over the brokers and racks.",
		Fields: []field{topicField, {Name: "partitions", Label: "Partitions", Kind: "number", Optional: true,
			Hint: "Empty: the cluster's default."}, {Name: "replicas", Label: "Replication factor",
			Kind: "number", Optional: true,
			Hint: "Empty: 3, or the number of brokers if fewer."}, settingsField},
	},
	{
		Name: "alter-topic", Group: "Topics", Title: "Change a topic's settings", Button: "Apply changes",
		Does: "topic alter", plan: planAlter, run: runAlter,
		About:  "Retention, compaction and size limits. Changes take effect immediately.",
		Fields: []field{topicField, settingsField},
	},
	{
		Name: "grow-topic", Group: "Topics", Title: "Add partitions", Button: "Add partitions",
		Does: "topic alter", plan: planGrow, run: runGrow,
		About: "Changes the key mapping: new records may go to a different partition than earlier records with the " +
			"same key. This cannot be undone.",
		Fields: []field{topicField, {Name: "partitions", Label: "Total partitions", Kind: "number"}},
	},
	{
		Name: "delete-topic", Group: "Topics", Title: "Delete a topic", Button: "Delete topic", Danger: true,
		Does: "topic delete", plan: planDelete, run: runDelete,
		About: "Permanently deletes the topic's records and committed offsets.", Fields: []field{topicField},
	},
	{
		Name: "reset-offsets", Group: "Groups", Title: "Reset a group's offsets", Button: "Reset offsets",
		Does: "group reset-offsets", plan: planReset, run: runReset,
		About: "Skips or replays records. Stop the group's members first.",
		Fields: []field{
			groupField,
			{Name: "topic", Label: "Topic", Kind: "text", Optional: true, Hint: "Empty: all topics with committed offsets."},
			{Name: "to", Label: "Reset to", Kind: "choice",
				Options: []option{{"earliest", "the oldest record"}, {"latest", "the end"}, {"time", "a time"},
					{"offset", "an offset"}, {"shift", "shift by a number of records (negative: backwards)"}}},
			{Name: "at", Label: "Time, offset or number", Kind: "text", Optional: true,
				Hint: "A time such as 2026-01-31T15:04:05Z."},
		},
	},
	{
		Name: "delete-group", Group: "Groups", Title: "Delete a group", Button: "Delete group", Danger: true,
		Does: "group delete", plan: planDeleteGroup, run: runDeleteGroup,
		About:  "Deletes a group that has no members, and its committed offsets.",
		Fields: []field{groupField},
	},
	{
		Name: "create-queue", Group: "Queues", Title: "Create a queue", Button: "Create",
		Does: "queue create", plan: planQueue, run: runQueue,
		About: "Delivers each message to one worker at a time until it is acknowledged. Failed messages go to the " +
			"dead-letter queue, QUEUE" + deadSuffix + ".",
		Fields: []field{
			queueField, {Name: "partitions", Label: "Partitions", Kind: "number", Optional: true,
				Hint: "Empty: the cluster's default."},
			{Name: "lock", Label: "Lock duration in seconds", Kind: "number", Optional: true,
				Hint: "Unacknowledged messages are redelivered after this time. Empty: 30."},
			{Name: "deliveries", Label: "Deliveries", Kind: "number", Optional: true,
				Hint: "Delivery attempts before a message is dead-lettered. Empty: 5."},
		},
	},
	{
		Name: "purge-queue", Group: "Queues", Title: "Purge a queue", Button: "Purge queue", Danger: true,
		Does: "queue purge", plan: planPurge, run: runPurge,
		About:  "Stops delivery of all current messages. They stay in the log, where consumers can read them.",
		Fields: []field{queueField},
	},
	{
		Name: "redrive", Group: "Queues", Title: "Redrive dead letters", Button: "Redrive",
		Does: "queue redrive", plan: planRedrive, run: runRedrive,
		About:  "Moves messages from a dead-letter queue back to their source queues.",
		Fields: []field{queueField},
	},
	{
		Name: "rebalance", Group: brokerActions, Title: "Rebalance", Button: "Rebalance",
		Does: "cluster rebalance", plan: planRebalance, run: runRebalance,
		About: "Balances replicas and leaders with as few moves as possible. Use it after adding brokers.",
	},
	{
		Name: "decommission", Group: brokerActions, Title: "Decommission a broker", Button: "Decommission",
		Does: "cluster decommission", plan: planDecommission, run: runDecommission,
		About:  "Moves a broker's replicas to other brokers without downtime, so that it can be removed.",
		Fields: []field{brokerField},
	},
	{
		Name: "recommission", Group: brokerActions, Title: "Recommission a broker", Button: "Recommission",
		Does: "cluster recommission", plan: planRecommission, run: runRecommission,
		About: "Cancels a decommission, so that the broker holds replicas again.", Fields: []field{brokerField},
	},
	{
		Name: "elect", Group: brokerActions, Title: "Elect preferred leaders", Button: "Elect leaders",
		Does: "cluster elect-leaders", plan: planElect, run: runElect,
		About: "Transfers leadership to the preferred leaders now, without waiting for automatic balancing.",
	},
	{
		Name: "reassign", Group: brokerActions, Title: "Reassign a partition", Button: "Reassign",
		Does: "topic reassign", plan: planReassign, run: runReassign,
		About: "Moves a partition's replicas to the brokers that you choose.",
		Fields: []field{topicField, {Name: "partition", Label: "Partition", Kind: "number"},
			{Name: "replicas", Label: "Brokers", Kind: "text", Hint: "Comma-separated broker IDs, preferred leader first."}},
	},
	{
		Name: "alter-brokers", Group: brokerActions, Title: "Change broker settings", Button: "Apply changes",
		Does: "cluster settings", now: brokerSettings, plan: planAlterBrokers, run: runAlterBrokers,
		About: "Topic and group defaults, and background throttles. Changes take effect immediately.",
		Fields: []field{
			{Name: "broker", Label: "Broker", Kind: "number", Optional: true,
				Hint: "Empty: all brokers without an override."},
			{Name: "settings", Label: "Settings", Kind: "area",
				Hint: "KEY=VALUE, one per line, such as num.partitions=6. KEY= restores the default."},
		},
	},
}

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

func (f form) newTopic() (req api.CreateTopicRequest, words []string, err error) {
	req = api.CreateTopicRequest{Name: f["topic"]}
	words = []string{"topic", "create", req.Name}
	if req.Partitions, err = f.number("partitions"); err != nil {
		return req, nil, err
	}
	replicas, err := f.number("replicas")
	if err != nil {
		return req, nil, err
	}
	if replicas < 0 || replicas > 1000 {
		return req, nil, api.Errorf(api.CodeInvalidReplicationFactor,
			"replication factor %d exceeds the number of brokers", replicas)
	}
	req.ReplicationFactor = int16(replicas)
	if req.Partitions != 0 {
		words = append(words, "--partitions", f["partitions"])
	}
	if replicas != 0 {
		words = append(words, "--replication-factor", f["replicas"])
	}
	set, _, flags, err := f.settings()
	req.Settings = set
	return req, append(words, flags...), err
}

func planCreate(ctx context.Context, b Broker, f form) (plan, error) {
	req, words, err := f.newTopic()
	if err != nil {
		return plan{}, err
	}
	req.ValidateOnly = true
	d, err := b.CreateTopic(ctx, req)
	if err != nil {
		return plan{}, err
	}
	p := plan{Text: fmt.Sprintf("Creates topic %s with %s.", d.Name, plural(len(d.Partitions), "partition")),
		table: table{Heads: []string{"Partition", "Brokers, the leader first"}}, Command: command(words...)}
	for _, one := range d.Partitions {
		p.row(strconv.Itoa(int(one.Partition)), joinIDs(one.Replicas))
	}
	return p, nil
}

func runCreate(ctx context.Context, b Broker, f form) (string, error) {
	req, _, err := f.newTopic()
	if err != nil {
		return "", err
	}
	_, err = b.CreateTopic(ctx, req)
	return topicLink(req.Name), err
}

func planAlter(ctx context.Context, b Broker, f form) (plan, error) {
	set, unset, flags, err := f.settings()
	if err != nil {
		return plan{}, err
	}
	before, err := b.DescribeTopic(ctx, f["topic"])
	if err != nil {
		return plan{}, err
	}
	if _, err := b.AlterTopic(ctx,
		api.AlterTopicRequest{Name: f["topic"], Set: set, Unset: unset, ValidateOnly: true}); err != nil {
		return plan{}, err
	}
	p := plan{Text: "Changes these settings of topic " + f["topic"] + ".",
		table:   table{Heads: []string{"Setting", "Now", "Then"}},
		Command: command(append([]string{"topic", "alter", f["topic"]}, flags...)...)}
	for _, s := range before.Settings {
		if v, ok := set[s.Key]; ok && v != s.Value {
			p.row(s.Key, s.Value, v)
		} else if slices.Contains(unset, s.Key) && s.Source == api.SourceTopic {
			p.row(s.Key, s.Value, "the default")
		}
	}
	p.Nothing = len(p.Rows) == 0
	return p, nil
}

func runAlter(ctx context.Context, b Broker, f form) (string, error) {
	set, unset, _, err := f.settings()
	if err != nil {
		return "", err
	}
	_, err = b.AlterTopic(ctx, api.AlterTopicRequest{Name: f["topic"], Set: set, Unset: unset})
	return topicLink(f["topic"]), err
}

func planGrow(ctx context.Context, b Broker, f form) (plan, error) {
	total, err := f.number("partitions")
	if err != nil {
		return plan{}, err
	}
	before, err := b.CreatePartitions(ctx, api.CreatePartitionsRequest{Name: f["topic"], Total: total, ValidateOnly: true})
	if err != nil {
		return plan{}, err
	}
	return plan{
		Text: fmt.Sprintf("Topic %s has %d partitions and gets %d more. This changes the key mapping.",
			f["topic"], len(before.Partitions), int(total)-len(before.Partitions)),
		Command: command("topic", "alter", f["topic"], "--partitions", f["partitions"]),
	}, nil
}

func runGrow(ctx context.Context, b Broker, f form) (string, error) {
	total, err := f.number("partitions")
	if err != nil {
		return "", err
	}
	_, err = b.CreatePartitions(ctx, api.CreatePartitionsRequest{Name: f["topic"], Total: total})
	return topicLink(f["topic"]), err
}

func planDelete(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := b.DescribeTopic(ctx, f["topic"])
	if err != nil {
		return plan{}, err
	}
	records, size, _ := addUp(d.Partitions)
	p := plan{Text: fmt.Sprintf("Deletes topic %s permanently: %s records, %s.", d.Name, countOf(records), bytesOf(size)),
		Command: command("topic", "delete", d.Name)}
	series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceGroup, Points: 1})
	for _, s := range series {
		if s.Topic == d.Name && s.Measure == api.Lag {
			p.Heads = []string{"Consumer groups"}
			p.row(s.Name)
		}
	}
	return p, err
}

func runDelete(ctx context.Context, b Broker, f form) (string, error) {
	return "/topics", b.DeleteTopic(ctx, api.DeleteTopicRequest{Name: f["topic"]})
}

func (f form) reset(dry bool) (req api.ResetOffsetsRequest, words []string, err error) {
	req = api.ResetOffsetsRequest{Group: f["group"], DryRun: dry}
	words = []string{"group", "reset-offsets", f["group"]}
	if f["topic"] != "" {
		req.Topics = []string{f["topic"]}
		words = append(words, "--topics", f["topic"])
	}
	to := f["to"]
	switch to {
	case "earliest":
		req.Kind = api.ResetEarliest
	case "latest":
		req.Kind = api.ResetLatest
	case "time":
		req.Kind = api.ResetTimestamp
		req.Value, err = parseTime(f["at"])
		to += ":" + f["at"]
	case "offset", "shift":
		req.Kind = api.ResetOffset
		if to == "shift" {
			req.Kind = api.ResetShift
		}
		if req.Value, err = strconv.ParseInt(f["at"], 10, 64); err != nil {
			err = api.Errorf(api.CodeInvalidRequest, "%q is not a number", f["at"])
		}
		to += ":" + f["at"]
	default:
		err = api.Errorf(api.CodeInvalidRequest, "a reset target is required")
	}
	return req, append(words, "--to", to, "--execute"), err
}

func planReset(ctx context.Context, b Broker, f form) (plan, error) {
	req, words, err := f.reset(true)
	if err != nil {
		return plan{}, err
	}
	resets, err := b.ResetOffsets(ctx, req)
	if err != nil {
		return plan{}, err
	}
	p := plan{table: table{Heads: []string{"Partition", "Now", "Then", "Effect"}}, Command: command(words...)}
	var skipped, repeated int64
	for _, r := range resets {
		from, effect := strconv.FormatInt(int64(r.From), 10), "starts here"
		switch moved := record.Distance(r.From, r.To) - record.Distance(r.To, r.From); {
		case r.From < 0:
			from = "–"
		case moved > 0:
			effect, skipped = "skips "+countOf(moved), skipped+moved
		case moved < 0:
			effect, repeated = "reads "+countOf(-moved)+" again", repeated-moved
		default:
			effect = "stays"
		}
		p.row(fmt.Sprintf("%s/%d", r.Topic, r.Partition), from, strconv.FormatInt(int64(r.To), 10), effect)
	}
	p.Nothing = len(resets) == 0
	p.Text = fmt.Sprintf("Group %s skips %s records and reads %s again.", f["group"], countOf(skipped), countOf(repeated))
	return p, nil
}

func runReset(ctx context.Context, b Broker, f form) (string, error) {
	req, _, err := f.reset(false)
	if err != nil {
		return "", err
	}
	_, err = b.ResetOffsets(ctx, req)
	return link("/group", "name", f["group"]), err
}

func planDeleteGroup(ctx context.Context, b Broker, f form) (plan, error) {
	d, err := b.DescribeGroup(ctx, f["group"])
	if err != nil {
		return plan{}, err
	}
	if len(d.Members) > 0 {
		return plan{}, api.Errorf(api.CodeGroupNotEmpty, "group %q has %s: stop them first", f["group"],
			plural(len(d.Members), "member"))
	}
	return plan{Text: fmt.Sprintf("Deletes group %s and its offsets in %s.", d.Group, plural(len(d.Offsets), "partition")),
		Command: command("group", "delete", d.Group)}, nil
}

func runDeleteGroup(ctx context.Context, b Broker, f form) (string, error) {
	return "/groups", b.DeleteGroup(ctx, f["group"])
}

func planRebalance(ctx context.Context, b Broker, _ form) (plan, error) {
	r, err := b.Rebalance(ctx, true)
	if err != nil {
		return plan{}, err
	}
	p := plan{
		Text:  fmt.Sprintf("Moves %s, and %s.", plural(len(r.Moves), "replica"), plural(r.LeaderTransfers, "leadership")),
		table: table{Heads: []string{"Partition", "From broker", "To broker"}}, Command: command("cluster", "rebalance"),
		Nothing: len(r.Moves) == 0 && r.LeaderTransfers == 0,
	}
	for _, m := range r.Moves {
		p.row(fmt.Sprintf("%s/%d", m.Topic, m.Partition), strconv.Itoa(int(m.From)), strconv.Itoa(int(m.To)))
	}
	return p, nil
}

func runRebalance(ctx context.Context, b Broker, _ form) (string, error) {
	_, err := b.Rebalance(ctx, false)
	return "/", err
}

func planDecommission(ctx context.Context, b Broker, f form) (plan, error) {
	card, err := statusOfBroker(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	if _, err := b.Decommission(ctx, card.ID, true); err != nil {
		return plan{}, err
	}
	topics, err := describeAll(ctx, b)
	if err != nil {
		return plan{}, err
	}
	p := plan{
		table:   table{Heads: []string{"Topic", "Replicas that move", "Size"}},
		Command: command("cluster", "decommission", f["broker"]),
		Nothing: card.State == api.BrokerDraining || card.State == api.BrokerDrained,
	}
	replicas, size := 0, int64(0)
	for _, t := range topics {
		n, bytes := 0, int64(0)
		for _, one := range t.Partitions {
			if slices.Contains(one.Replicas, card.ID) {
				n, bytes = n+1, bytes+max(one.SizeBytes, 0)
			}
		}
		if n > 0 {
			p.row(t.Name, countOf(n), bytesOf(bytes))
		}
		replicas, size = replicas+n, size+bytes
	}
	p.Text = fmt.Sprintf("Moves %s with %s from broker %d to the others. There is no downtime. The Cluster page "+
		"shows when the broker can be stopped.", plural(replicas, "replica"), bytesOf(size), card.ID)
	return p, nil
}

func statusOfBroker(ctx context.Context, b Broker, f form) (api.BrokerStatus, error) {
	id, err := f.broker()
	if err != nil {
		return api.BrokerStatus{}, err
	}
	st, err := b.Status(ctx)
	if err != nil {
		return api.BrokerStatus{}, err
	}
	for _, one := range st.Brokers {
		if one.ID == id {
			return one, nil
		}
	}
	return api.BrokerStatus{}, api.Errorf(api.CodeUnknownBroker, "there is no broker %d", id)
}

func runDecommission(ctx context.Context, b Broker, f form) (string, error) {
	id, err := f.broker()
	if err == nil {
		_, err = b.Decommission(ctx, id, false)
	}
	return "/", err
}

func planRecommission(ctx context.Context, b Broker, f form) (plan, error) {
	card, err := statusOfBroker(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	return plan{
		Text:    fmt.Sprintf("Broker %d stays, and gets a share of the replicas again.", card.ID),
		Command: command("cluster", "recommission", f["broker"]), Nothing: card.State != api.BrokerDraining &&
			card.State != api.BrokerDrained,
	}, nil
}

func runRecommission(ctx context.Context, b Broker, f form) (string, error) {
	id, err := f.broker()
	if err == nil {
		err = b.Recommission(ctx, id)
	}
	return "/", err
}

// describeAll describes all topics, the internal ones too.
func describeAll(ctx context.Context, b Broker) ([]api.TopicDescription, error) {
	topics, err := b.ListTopics(ctx, true)
	if err != nil {
		return nil, err
	}
	out := make([]api.TopicDescription, len(topics))
	eachOf(ctx, len(topics), func(ctx context.Context, i int) {
		out[i], _ = b.DescribeTopic(ctx, topics[i].Name) // one that was just deleted has no partitions
	})
	return out, nil
}

func planElect(ctx context.Context, b Broker, _ form) (plan, error) {
	topics, err := describeAll(ctx, b)
	if err != nil {
		return plan{}, err
	}
	p := plan{table: table{Heads: []string{"Partition", "Current leader", "New leader"}},
		Command: command("cluster", "elect-leaders")}
	astray := 0
	for _, t := range topics {
		for _, one := range t.Partitions {
			if one.Leader != api.NoBroker && one.Leader != one.Replicas[0] {
				astray++
				p.row(fmt.Sprintf("%s/%d", t.Name, one.Partition), strconv.Itoa(int(one.Leader)),
					strconv.Itoa(int(one.Replicas[0])))
			}
		}
	}
	p.Nothing = astray == 0
	p.Text = fmt.Sprintf("Transfers %s to the preferred leader.", plural(astray, "partition"))
	return p, nil
}

// runElect leaves it to the page of the cluster to show what became of it: some leaders may be away.
func runElect(ctx context.Context, b Broker, _ form) (string, error) {
	for _, r := range b.ElectLeaders(ctx, api.ElectRequest{}) {
		if code := api.CodeOf(r.Err); r.Err != nil && code != api.CodeElectionNotNeeded && !code.Retriable() {
			return "", r.Err
		}
	}
	return "/", nil
}

func (f form) move() (api.ReassignPartition, error) {
	partition, err := f.number("partition")
	r := api.ReassignPartition{TopicPartition: api.TopicPartition{Topic: f["topic"], Partition: partition}}
	for s := range strings.SplitSeq(f["replicas"], ",") {
		id, idErr := strconv.ParseInt(strings.TrimSpace(s), 10, 32)
		if idErr != nil {
			return r, api.Errorf(api.CodeInvalidReplicaAssignment,
				"%q: use comma-separated broker IDs, such as 1,2,3", f["replicas"])
		}
		r.Replicas = append(r.Replicas, api.BrokerID(id))
	}
	return r, err
}

func planReassign(ctx context.Context, b Broker, f form) (plan, error) {
	r, err := f.move()
	if err != nil {
		return plan{}, err
	}
	d, err := b.DescribeTopic(ctx, r.Topic)
	if err != nil {
		return plan{}, err
	}
	if r.Partition < 0 || int(r.Partition) >= len(d.Partitions) {
		return plan{}, api.Errorf(api.CodeUnknownTopicOrPartition, "topic %q has no partition %d", r.Topic, r.Partition)
	}
	now := d.Partitions[r.Partition]
	name := fmt.Sprintf("%s/%d", r.Topic, r.Partition)
	p := plan{
		Text:    fmt.Sprintf("Moves the replicas of %s (%s) in the background.", name, bytesOf(now.SizeBytes)),
		table:   table{Heads: []string{"Partition", "Current brokers", "Then"}},
		Command: command("topic", "reassign", name+"="+strings.ReplaceAll(joinIDs(r.Replicas), " ", "")),
		Nothing: slices.Equal(now.Replicas, r.Replicas),
	}
	p.row(name, joinIDs(now.Replicas), joinIDs(r.Replicas))
	return p, nil
}

func runReassign(ctx context.Context, b Broker, f form) (string, error) {
	r, err := f.move()
	if err != nil {
		return "", err
	}
	return topicLink(r.Topic), b.Reassign(ctx, api.ReassignRequest{Partitions: []api.ReassignPartition{r}})[0]
}

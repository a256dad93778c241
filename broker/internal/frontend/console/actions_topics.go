package console

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
)

var topicActions = []action{
	{
		Name: "create-topic", Group: "Topics", Title: "Create a topic", Button: "Create",
		Does: "topic create", plan: planCreate, run: runCreate,
		About: "A topic with its partitions, spread over the brokers and racks.",
		Fields: []field{topicField, {Name: "partitions", Label: "Partitions", Kind: "number", Optional: true,
			Hint: "Empty: the cluster's default."}, {Name: "replicas", Label: "Replication factor",
			Kind: "number", Optional: true,
			Hint: "Empty: 3, or the number of brokers if fewer."},
			{Name: "settings", Label: "Settings", Kind: "area", Optional: true,
				Hint: "KEY=VALUE, one per line, such as retention.ms=3d."}},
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
}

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
	set, unset, flags, err := f.settings()
	if len(unset) > 0 {
		return req, nil, api.Errorf(api.CodeInvalidRequest, "%s has no value: give it one, or leave it out", unset[0])
	}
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
	if d.ReplicationFactor == 2 {
		p.Text += " With two replicas, a partition is unavailable while either is down. Three tolerate one failure."
	}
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
		// Setting the default's value is a change too: the topic no longer follows the default.
		if v, ok := set[s.Key]; ok && (v != s.Value || s.Source != api.SourceTopic) {
			p.row(s.Key, input.ShownSetting(s.Key, s.Value), input.ShownSetting(s.Key, v))
		} else if slices.Contains(unset, s.Key) && s.Source == api.SourceTopic {
			p.row(s.Key, input.ShownSetting(s.Key, s.Value), "the default")
		}
		delete(set, s.Key)
	}
	for _, key := range slices.Sorted(maps.Keys(set)) { // a topic lists a tag only once it is set
		p.row(key, "–", set[key])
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
		Text: fmt.Sprintf("Topic %s has %s and gets %d more. This changes the key mapping.",
			f["topic"], plural(len(before.Partitions), "partition"), int(total)-len(before.Partitions)),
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
	held := plural(records, "record")
	if records > 0 {
		held = "at most " + held
	}
	p := plan{Text: fmt.Sprintf("Deletes topic %s permanently: %s, %s.", d.Name, held, bytesOf(size)),
		Command: command("topic", "delete", d.Name), Pins: form{"id": hex.EncodeToString(d.ID[:])}}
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
	req := api.DeleteTopicRequest{Name: f["topic"]}
	if pinned := f[pinPrefix+"id"]; pinned != "" { // a new topic with the same name is spared
		id, err := hex.DecodeString(pinned)
		if err != nil || len(id) != len(req.ID) {
			return "", api.Errorf(api.CodeInvalidRequest, "%.64q is not a topic ID", pinned)
		}
		req.ID = [16]byte(id)
	}
	return "/topics", b.DeleteTopic(ctx, req)
}

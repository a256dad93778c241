package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/input"
)

var clusterActions = []action{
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
		p.row(placeOf(m.Topic, m.Partition), strconv.Itoa(int(m.From)), strconv.Itoa(int(m.To)))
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
				p.row(placeOf(t.Name, one.Partition), strconv.Itoa(int(one.Leader)),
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
	ids, idErr := input.BrokerIDs(f["replicas"])
	if idErr != nil {
		return r, api.Errorf(api.CodeInvalidReplicaAssignment,
			"%q: use comma-separated broker IDs, such as 1,2,3", f["replicas"])
	}
	for _, id := range ids {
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

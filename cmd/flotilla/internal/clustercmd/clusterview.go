package clustercmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The JSON of cluster commands.
type (
	ClusterJSON struct {
		ClusterID  string           `json:"clusterId"`
		Controller int32            `json:"controller"`
		AnsweredBy int32            `json:"answeredBy"`
		Version    string           `json:"version"`
		Topics     int32            `json:"topics"`
		Partitions int32            `json:"partitions"`
		Brokers    []brokerJSON     `json:"brokers"`
		Problems   []PartitionIssue `json:"problems"`
		// FeatureLevelHeldBy are the brokers that have to be upgraded before the level rises.
		FeatureLevel       int32   `json:"featureLevel"`
		FeatureLevelHeldBy []int32 `json:"featureLevelHeldBy,omitempty"`
		// Warnings do not affect healthy.
		Warnings    []string     `json:"warnings,omitempty"`
		ObjectStore *storageJSON `json:"objectStore,omitempty"`
		// InternalTopics and TenantTopics are part of Topics. UnlistedPartitions is their part of Partitions.
		InternalTopics     int32 `json:"internalTopics,omitempty"`
		TenantTopics       int32 `json:"tenantTopics,omitempty"`
		UnlistedPartitions int32 `json:"unlistedPartitions,omitempty"`
		// Concerns do not affect healthy either.
		Concerns []client.Concern `json:"concerns,omitempty"`
	}
	brokerJSON struct {
		ID            int32  `json:"id"`
		State         string `json:"state"`
		GRPCAddress   string `json:"grpcAddress"`
		PeerAddress   string `json:"peerAddress"`
		GossipAddress string `json:"gossipAddress"`
		Rack          string `json:"rack,omitempty"`
		Version       string `json:"version"`
		Replicas      int32  `json:"replicas"`
		Leaders       int32  `json:"leaders"`
		Controller    bool   `json:"controller"`
		MetadataVoter bool   `json:"metadataVoter"`
		// KafkaListeners has the addresses that Kafka clients are told.
		KafkaListeners []listenerJSON  `json:"kafkaListeners,omitempty"`
		Load           *brokerLoadJSON `json:"load,omitempty"`
		Disk           *diskJSON       `json:"disk,omitempty"`
		// silent says that this failed broker neither answers the command line nor refuses its connection.
		silent bool
	}
	brokerLoadJSON struct {
		BytesIn      int64 `json:"bytesInPerSecond"`
		BytesOut     int64 `json:"bytesOutPerSecond"`
		DiskUsed     int64 `json:"diskUsedBytes"`
		DiskCapacity int64 `json:"diskCapacityBytes"`
	}
	listenerJSON struct {
		Name    string `json:"name"`
		Address string `json:"address"`
	}
	PartitionIssue struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Problem   string `json:"problem"`
	}
	RebalanceJSON struct {
		DryRun          bool       `json:"dryRun"`
		Moves           []MoveJSON `json:"moves"`
		LeaderTransfers int32      `json:"leaderTransfers"`
	}
	MoveJSON struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		From      int32  `json:"fromBroker"`
		To        int32  `json:"toBroker"`
	}
)

// Healthy says whether an operator has nothing to do: every broker is alive, draining or drained, there is a
// controller, and no partition has a problem.
func (c *ClusterJSON) Healthy() bool {
	for _, b := range c.Brokers {
		if b.State != "alive" && b.State != "drained" && b.State != "draining" {
			return false
		}
	}
	return c.Controller >= 0 && len(c.Problems) == 0
}

// listed counts the topics that 'flotilla topic list' shows, and their partitions.
func (c *ClusterJSON) listed() string {
	return cli.Count(int(c.Topics-c.InternalTopics-c.TenantTopics), "topic") + ", " +
		cli.Count(int(c.Partitions-c.UnlistedPartitions), "partition")
}

// writeUncounted names the topics that the count of a cluster leaves out, if there are any.
func writeUncounted(w io.Writer, c *ClusterJSON) {
	var parts []string
	if c.InternalTopics > 0 {
		parts = append(parts, cli.Count(int(c.InternalTopics), "internal topic"))
	}
	if c.TenantTopics > 0 {
		parts = append(parts, cli.Count(int(c.TenantTopics), "topic")+" of tenants")
	}
	if parts != nil {
		cli.Printf(w, "not counted: %s; see 'flotilla topic list --internal'\n", strings.Join(parts, " and "))
	}
}

func WriteCluster(w io.Writer, c *ClusterJSON) {
	if len(c.Brokers) > 0 && c.Brokers[0].State == brokerStarting {
		fmt.Fprintln(w, "no reachable broker has current metadata")
		writeClusterProblems(w, c)
		return
	}
	cli.Printf(w, "cluster %s, %s, %s, controller %s\n", cli.Dash(c.ClusterID), cli.Count(len(c.Brokers), "broker"),
		c.listed(), cli.BrokerName(c.Controller))
	writeUncounted(w, c)
	cli.Printf(w, "feature level %d%s\n", c.FeatureLevel, heldBy(c.FeatureLevelHeldBy))
	t := cli.NewTable("BROKER", "STATE", "REPLICAS", "LEADERS", "ROLES", "RACK", "CLIENTS", "KAFKA", "PEERS",
		"GOSSIP", "VERSION", "IN/S", "OUT/S", "DISK")
	for _, b := range c.Brokers {
		in, out := b.Load.cells()
		t.Row(b.ID, b.State, b.Replicas, b.Leaders, roles(b), cli.Dash(b.Rack), b.GRPCAddress, kafkaCell(b.KafkaListeners),
			b.PeerAddress, b.GossipAddress, cli.Dash(b.Version), in, out, b.Disk.cell())
	}
	t.Write(w)
	writeStorage(w, c.ObjectStore)
	for _, warning := range c.Warnings {
		cli.Printf(w, "warning: %s\n", warning)
	}
	writeConcerns(w, c.Concerns)
	writeClusterProblems(w, c)
}

func (l *brokerLoadJSON) cells() (in, out string) {
	if l == nil {
		return "-", "-"
	}
	return cli.KnownBytes(l.BytesIn), cli.KnownBytes(l.BytesOut)
}

// heldBy says which brokers have to be upgraded before the feature level rises.
func heldBy(brokers []int32) string {
	if len(brokers) == 0 {
		return ""
	}
	return fmt.Sprintf("; the next level waits for %s to be upgraded: %s", cli.Count(len(brokers), "broker"),
		cli.JoinInts(brokers))
}

// listenerLabel names a listener as the broker's log does.
func listenerLabel(name string) string {
	if name == api.DefaultKafkaListener {
		return "kafka"
	}
	return name
}

// kafkaCell shows Kafka listeners as NAME=host:port. The default listener comes first, and without its name, which
// is PLAINTEXT even if it requires TLS.
func kafkaCell(list []listenerJSON) string {
	var cells []string
	for _, l := range list {
		if l.Name == api.DefaultKafkaListener {
			cells = slices.Insert(cells, 0, l.Address)
		} else {
			cells = append(cells, l.Name+"="+l.Address)
		}
	}
	return cli.Dash(strings.Join(cells, ","))
}

func roles(b brokerJSON) string {
	var names []string
	if b.Controller {
		names = append(names, "controller")
	}
	if b.MetadataVoter {
		names = append(names, "voter")
	}
	return cli.Dash(strings.Join(names, ","))
}

func WriteRebalance(w io.Writer, r *RebalanceJSON) {
	if len(r.Moves) == 0 && r.LeaderTransfers == 0 {
		fmt.Fprintln(w, "The cluster is balanced: nothing to move.")
		return
	}
	if len(r.Moves) > 0 {
		t := cli.NewTable("TOPIC", "PARTITION", "FROM", "TO")
		for _, m := range r.Moves {
			t.Row(m.Topic, m.Partition, m.From, m.To)
		}
		t.Write(w)
	}
	cli.Printf(w, "%s and %s", cli.Count(len(r.Moves), "replica move"),
		cli.Count(int(r.LeaderTransfers), "leader transfer"))
	if r.DryRun {
		fmt.Fprint(w, "; nothing was changed (dry run)")
	}
	fmt.Fprintln(w)
}

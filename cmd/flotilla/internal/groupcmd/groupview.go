package groupcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// The JSON of group commands. Offsets that are not there or could not be learnt are -1.
type (
	GroupSummaryJSON struct {
		Group        string `json:"group"`
		State        string `json:"state"`
		ProtocolType string `json:"protocolType"`
		Members      int32  `json:"members"`
		Coordinator  int32  `json:"coordinator"`
		Type         string `json:"type"`
	}
	GroupJSON struct {
		Group        string            `json:"group"`
		State        string            `json:"state"`
		ProtocolType string            `json:"protocolType"`
		Strategy     string            `json:"strategy"`
		Generation   int32             `json:"generation"`
		Coordinator  string            `json:"coordinator"`
		Members      []groupMemberJSON `json:"members"`
		Offsets      []groupOffsetJSON `json:"offsets"`
		Type         string            `json:"type"`
		Blockers     []blockerJSON     `json:"blockingTransactions,omitempty"`
	}
	groupMemberJSON struct {
		MemberID         string               `json:"memberId"`
		InstanceID       string               `json:"instanceId,omitempty"`
		ClientID         string               `json:"clientId"`
		ClientHost       string               `json:"clientHost"`
		SessionTimeoutMs int64                `json:"sessionTimeoutMs"`
		Topics           []string             `json:"topics"`
		Assignment       []topicPartitionJSON `json:"assignment"`
	}
	topicPartitionJSON struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
	}
	groupOffsetJSON struct {
		Topic         string `json:"topic"`
		Partition     int32  `json:"partition"`
		Committed     int64  `json:"committedOffset"`
		LogStart      int64  `json:"logStartOffset"`
		HighWatermark int64  `json:"highWatermark"`
		Lag           int64  `json:"lag"`
		LagTimeMs     int64  `json:"lagTimeMs"`
		MemberID      string `json:"memberId,omitempty"`
		Metadata      string `json:"metadata,omitempty"`
		CommitTimeMs  int64  `json:"commitTimeMs"`
	}
	OffsetResetJSON struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		From      int64  `json:"fromOffset"`
		To        int64  `json:"toOffset"`
		// TimestampMs is that of the first record from To on, if one was read.
		TimestampMs *int64 `json:"timestampMs,omitempty"`
		Warning     string `json:"warning,omitempty"`
	}
)

func WriteGroupList(w io.Writer, groups []GroupSummaryJSON) {
	t := cli.NewTable("GROUP", "STATE", "MEMBERS", "COORDINATOR")
	for _, g := range groups {
		t.Row(g.Group, g.State, g.Members, cli.BrokerName(g.Coordinator))
	}
	t.Write(w)
}

func WriteGroup(w io.Writer, g *GroupJSON) {
	if g.Type == "streams" {
		cli.Printf(w, "streams ")
	}
	cli.Printf(w, "group %s, %s, generation %d, strategy %s, coordinator %s\n", g.Group, g.State, g.Generation,
		cli.Dash(g.Strategy), cli.Dash(g.Coordinator))
	if len(g.Members) > 0 {
		members := cli.NewTable("MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS")
		for _, m := range g.Members {
			members.Row(m.MemberID, cli.Dash(m.InstanceID), cli.Dash(m.ClientID), cli.Dash(m.ClientHost),
				compactPartitions(m.Assignment))
		}
		members.Write(w)
	}
	if len(g.Offsets) == 0 {
		fmt.Fprintln(w, "no committed offsets")
		return
	}
	offsets := cli.NewTable("TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "LAG TIME", "MEMBER")
	for _, o := range g.Offsets {
		offsets.Row(topicname.Shown(o.Topic), o.Partition, cli.Known(o.Committed), cli.Known(o.HighWatermark),
			cli.Known(o.Lag), cli.LagTime(o.LagTimeMs), cli.Dash(o.MemberID))
	}
	offsets.Write(w)
	writeBlockers(w, g.Blockers)
}

// compactPartitions shows "orders:0,1,5 users:2". The list is in order of topics.
func compactPartitions(tps []topicPartitionJSON) string {
	var b strings.Builder
	for i, tp := range tps {
		switch {
		case i == 0:
			fmt.Fprintf(&b, "%s:%d", topicname.Shown(tp.Topic), tp.Partition)
		case tps[i-1].Topic == tp.Topic:
			fmt.Fprintf(&b, ",%d", tp.Partition)
		default:
			fmt.Fprintf(&b, " %s:%d", topicname.Shown(tp.Topic), tp.Partition)
		}
	}
	return cli.Dash(b.String())
}

func WriteResets(w io.Writer, resets []OffsetResetJSON, executed bool) {
	columns := []string{"TOPIC", "PARTITION", "FROM", "TO"}
	if !executed && slices.ContainsFunc(resets, func(r OffsetResetJSON) bool { return r.TimestampMs != nil }) {
		columns = append(columns, "TIMESTAMP")
	}
	t := cli.NewTable(columns...)
	for _, r := range resets {
		landing := "-"
		if r.TimestampMs != nil {
			landing = cli.FormatMillis(*r.TimestampMs)
		}
		cells := []any{topicname.Shown(r.Topic), r.Partition, cli.Known(r.From), r.To, landing}
		t.Row(cells[:len(columns)]...)
	}
	t.Write(w)
	if !executed {
		fmt.Fprintln(w, "Nothing was changed: this was a dry run. Add --execute to do it.")
	}
}

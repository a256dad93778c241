package mirrorcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The JSON of mirrors. An unknown time or offset is -1.
type (
	mirrorJSON struct {
		Name            string                `json:"name"`
		State           string                `json:"state"`
		Source          []string              `json:"source"`
		SourceClusterID string                `json:"sourceClusterId"`
		Topics          string                `json:"topics"`
		Groups          string                `json:"groups"`
		ACLs            bool                  `json:"acls"`
		Tenants         string                `json:"tenants"`
		Users           bool                  `json:"users"`
		Quotas          bool                  `json:"quotas"`
		ClusterSettings bool                  `json:"clusterSettings"`
		BytesPerSecond  int64                 `json:"bytesPerSecond"`
		LastSyncMs      int64                 `json:"lastSyncMs"`
		LagRecords      int64                 `json:"lagRecords"`
		LagSeconds      float64               `json:"lagSeconds"`
		Error           string                `json:"error,omitempty"`
		Warnings        []string              `json:"warnings"`
		Partitions      []mirrorPartitionJSON `json:"partitions"`
	}
	mirrorPartitionJSON struct {
		Topic      string  `json:"topic"`
		Partition  int32   `json:"partition"`
		State      string  `json:"state"`
		End        int64   `json:"end"`
		SourceEnd  int64   `json:"sourceEnd"`
		LagRecords int64   `json:"lagRecords"`
		LagSeconds float64 `json:"lagSeconds"`
		Reason     string  `json:"reason,omitempty"`
	}
)

func mirrorToJSON(m client.Mirror) mirrorJSON {
	v := mirrorJSON{
		Name: m.Name, State: m.State, Source: cli.OrEmpty(m.SourceBrokers), SourceClusterID: m.SourceClusterID,
		Topics: m.Topics, Groups: m.Groups, ACLs: m.ACLs, BytesPerSecond: m.BytesPerSecond, Error: m.Error,
		LastSyncMs: cli.MillisOf(m.LastSync), LagRecords: m.LagRecords, LagSeconds: m.Lag.Seconds(),
		Warnings: cli.OrEmpty(m.Warnings), Partitions: []mirrorPartitionJSON{},
		Tenants: m.Options.Tenants, Users: m.Options.Users, Quotas: m.Options.Quotas, ClusterSettings: m.Options.Settings,
	}
	for _, p := range m.Partitions {
		v.Partitions = append(v.Partitions, mirrorPartitionJSON{
			Topic: p.Topic, Partition: p.Partition, State: mirrorPartitionState(m, p), End: p.End,
			SourceEnd: p.SourceEnd, LagRecords: p.LagRecords, LagSeconds: p.Lag.Seconds(),
			Reason: cmp.Or(p.Stopped, p.Error),
		})
	}
	return v
}

func mirrorPartitionState(m client.Mirror, p client.MirrorPartition) string {
	switch {
	case m.State == "promoted":
		return m.State
	case p.Stopped != "":
		return "stopped"
	case m.State != "active":
		return m.State
	case p.Error != "":
		return "retrying"
	case p.SourceEnd < 0:
		return "starting"
	}
	return "mirroring"
}

func emitMirror(a *cli.App, verb string, m client.Mirror) error {
	v := mirrorToJSON(m)
	return a.Emit(v, func(w io.Writer) {
		cli.Printf(w, "%s mirror %s\n", verb, m.Name)
		writeMirrorWarnings(w, v)
	})
}

// writeMirrors lists only the partitions with a problem, unless all is set.
func writeMirrors(w io.Writer, list []mirrorJSON, all bool) {
	seconds := func(s float64) string { return fmt.Sprintf("%.1fs", s) }
	mirrors := cli.NewTable("MIRROR", "STATE", "SOURCE", "TOPICS", "PARTITIONS", "LAG", "RECORDS BEHIND", "LAST SYNC")
	partitions := cli.NewTable("TOPIC", "PARTITION", "STATE", "END", "SOURCE END", "LAG", "REASON")
	for _, m := range list {
		mirrors.Row(m.Name, m.State, strings.Join(m.Source, ","), m.Topics, len(m.Partitions), seconds(m.LagSeconds),
			cli.Known(m.LagRecords), cli.Since(m.LastSyncMs))
		for _, p := range m.Partitions {
			if all || p.Reason != "" {
				partitions.Row(p.Topic, p.Partition, p.State, cli.Known(p.End), cli.Known(p.SourceEnd), seconds(p.LagSeconds),
					cli.Dash(p.Reason))
			}
		}
	}
	mirrors.Write(w)
	if len(partitions.Rows) > 1 {
		cli.Printf(w, "\n")
		partitions.Write(w)
	}
	for _, m := range list {
		writeMirrorWarnings(w, m)
	}
}

func writeMirrorWarnings(w io.Writer, m mirrorJSON) {
	if m.Error != "" {
		cli.Printf(w, "error: %s: %s\n", m.Name, m.Error)
	}
	for _, warning := range m.Warnings {
		cli.Printf(w, "warning: %s: %s\n", m.Name, warning)
	}
}

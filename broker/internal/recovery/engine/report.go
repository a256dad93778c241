package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// LastRecovery implements recovery.History.
func (e *Engine) LastRecovery(context.Context, struct{}) (recovery.Report, error) {
	s := e.node.Latest()
	if s.Recovery == nil {
		return recovery.Report{}, nil
	}
	return reportOf(s, s.Recovery), nil
}

// reportOf puts a record into words.
func reportOf(s *metadata.State, r *metadata.Recovery) recovery.Report {
	stored, findings := splitFindings(r.Findings)
	out := planReport(s, r, stored)
	out.Findings = findings
	return out
}

// planReport puts a plan into words, which has the form of a record without findings.
func planReport(s *metadata.State, r *metadata.Recovery, known doubts) recovery.Report {
	out := recovery.Report{ID: r.ID, ClusterID: s.ClusterID, Phase: string(r.Phase), StartedMs: r.StartedMs,
		FinishedMs: r.FinishedMs, Lost: brokersOf(r.Lost), Warnings: warnings(s, r),
		Metadata: recovery.Metadata{Forced: r.MetadataForced, Survivor: r.MetadataSurvivor, LastIndex: r.MetadataIndex,
			Missing: "nothing"}}
	if r.MetadataForced {
		out.Metadata.Missing = "the latest changes of topics, settings, users and ACLs"
	}
	for _, p := range r.Partitions {
		out.Partitions = append(out.Partitions, partitionReport(s, p, known))
	}
	slices.SortFunc(out.Partitions, func(a, b recovery.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

func partitionReport(s *metadata.State, p metadata.RecoveredPartition, known doubts) recovery.Partition {
	out := recovery.Partition{TopicPartition: p.TP, Action: string(p.Action), Survivor: p.Survivor.Broker,
		LastOffset: p.NextOffset - 1}
	switch {
	case p.Action == metadata.PartitionOffline:
		out.Survivor, out.Missing = api.NoBroker, "everything"
	case p.Action == metadata.PartitionRecreated:
		out.Missing = "everything"
	default:
		t := s.Topic(p.TP.Topic)
		out.Missing = known.verdict(p, t == nil || t.Kind != metadata.KindCoordinator)
	}
	if len(p.CorruptOn) > 0 {
		out.Missing += fmt.Sprintf("; brokers %v have a corrupt copy", p.CorruptOn)
	}
	return out
}

func warnings(s *metadata.State, r *metadata.Recovery) []string {
	count := map[metadata.RecoveryAction]int{}
	corrupt, tiered := 0, false
	for _, p := range r.Partitions {
		count[p.Action]++
		corrupt += min(len(p.CorruptOn), 1)
		tiered = tiered || p.Action == metadata.PartitionForced && s.ObjectStore.InUse()
	}
	var out []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	add(true, "Never start brokers %v with their old data directories: together they can form a second cluster. "+
		"Replace them with empty ones. Until then, new topics get fewer replicas.", brokersOf(r.Lost))
	add(r.PreviousLevel < feature.Recovery, "The feature level rises from %d to %d. Older releases cannot run the "+
		"cluster afterwards.", r.PreviousLevel, feature.Recovery)
	add(r.PreviousLevel < feature.Recovery, "A lost broker that runs an older release does not stop when the survivors "+
		"refuse it. It goes on answering clients, so make sure that it stays off.")
	add(corrupt > 0, "Partitions have corrupt copies that the recovery cannot use (%d). Their directories stay on the "+
		"disks, and 'flotilla log dump' reads them up to the corruption.", corrupt)
	add(tiered, "A survivor that was behind may list tiered objects that were deleted since. If consumers cannot read "+
		"the oldest records of a tiered topic, remove those with 'flotilla topic delete-records'.")
	add(r.MetadataForced, "Deleted users, ACLs and topics may be back, and changed passwords may be the old ones. "+
		"Repeat the latest changes.")
	add(r.MetadataForced && s.ObjectStore.InUse(), "The cluster takes a new token for the object store. That fences "+
		"any other cluster with its ID, such as the original if this is a copy.")
	add(r.MetadataForced || len(r.Partitions) > count[metadata.PartitionOffline], "Retention and message expiry are "+
		"paused until you run 'flotilla backup resume-retention'.")
	add(count[metadata.PartitionOffline] > 0, "Partitions without a survivor stay offline (%d). Delete or "+
		"restore their topics, or repeat the command with --recreate-empty, which brings back no record, tiered or not.",
		count[metadata.PartitionOffline])
	add(count[metadata.PartitionRecreated] > 0, "Recreated partitions are empty (%d). Their tiered objects stay in the "+
		"store, and consumers cannot read them.", count[metadata.PartitionRecreated])
	return out
}

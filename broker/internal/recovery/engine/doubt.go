package engine

import (
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// This file says what a forced partition may lack.
//
// No verdict reassures. The lost replicas were a majority, so they could elect a leader and acknowledge records at any
// time after the survivor's last entry. That holds even if the survivor led and never stopped, because it cannot tell
// their failure from a broken network.
//
// The record of a recovery has no field for a doubt. So the doubts are stored as findings, several in a line, which an
// earlier release prints as they are. The report moves them to their partitions.

const (
	doubtsPrefix    = "in doubt: "
	doubtsSeparator = "; "
	// doubtFormat has the topic, the partition, doubt.from and doubt.contact.
	doubtFormat = "%s partition %d from offset %d, last contact %s"
	// doubtLinesMax leaves half of the record's findings for others. doubtLineBytes is the size of one finding.
	doubtLinesMax, doubtLineBytes = 500, 1000
)

// doubt is what the survey has shown of a survivor's log.
type doubt struct {
	// from is the first offset at which an acknowledged record may be missing.
	from int64
	// contact is the time of the log's last entry. The survivor is not known to have reached a majority since.
	contact string
}

type doubts map[api.TopicPartition]doubt

func doubtOf(c logCopy) doubt {
	d := doubt{from: min(c.Committed, c.NextOffset), contact: "unknown"}
	if c.LastAppended.Unix() > 0 {
		d.contact = c.LastAppended.UTC().Format(time.RFC3339)
	}
	return d
}

// doubts returns the doubts of the forced partitions in a plan.
func (h holdings) doubts(plan []metadata.RecoveredPartition) doubts {
	all := doubts{}
	for _, p := range plan {
		for _, c := range h.copies[p.Group] {
			if p.Action == metadata.PartitionForced && c.ServerID == p.Survivor.ServerID {
				all[p.TP] = doubtOf(c)
			}
		}
	}
	return all
}

// findings lists the doubts in the order of a plan, as far as they fit.
func (all doubts) findings(plan []metadata.RecoveredPartition) (lines []string) {
	for _, p := range plan {
		d, found := all[p.TP]
		if !found {
			continue
		}
		text := fmt.Sprintf(doubtFormat, p.TP.Topic, p.TP.Partition, d.from, d.contact)
		switch last := len(lines) - 1; {
		case last >= 0 && len(lines[last])+len(doubtsSeparator)+len(text) <= doubtLineBytes:
			lines[last] += doubtsSeparator + text
		case len(lines) < doubtLinesMax:
			lines = append(lines, doubtsPrefix+text)
		}
	}
	return lines
}

// splitFindings separates the doubts from the other findings. A later doubt replaces one of an earlier recovery.
func splitFindings(findings []string) (all doubts, others []string) {
	all = doubts{}
	for _, line := range findings {
		list, isDoubts := strings.CutPrefix(line, doubtsPrefix)
		if !isDoubts {
			others = append(others, line)
			continue
		}
		for text := range strings.SplitSeq(list, doubtsSeparator) {
			var tp api.TopicPartition
			var d doubt
			_, err := fmt.Sscanf(text, doubtFormat, &tp.Topic, &tp.Partition, &d.from, &d.contact)
			if err == nil {
				all[tp] = d
			}
		}
	}
	return all, others
}

// verdict says what a forced partition may lack. Without a doubt, none of its records is known to be committed.
func (all doubts) verdict(p metadata.RecoveredPartition, hasRecords bool) string {
	d, found := all[p.TP]
	if !found {
		d.contact = "unknown"
	}
	text := fmt.Sprintf("records from offset %d on", p.NextOffset)
	switch {
	case !hasRecords:
		text = "the latest changes of its state"
	case d.from < p.NextOffset:
		text += fmt.Sprintf(", and from offset %d on if they were overwritten elsewhere", d.from)
	}
	if p.Behind {
		return fmt.Sprintf("%s (the survivor was behind; last known contact: %s)", text, d.contact)
	}
	return fmt.Sprintf("%s (the survivor's last known contact: %s)", text, d.contact)
}

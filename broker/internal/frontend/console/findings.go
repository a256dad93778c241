package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

// findingsShown is how many findings stand above the overview's charts. The others are folded.
const findingsShown = 3

// finding is an entry in the overview's list.
type finding struct {
	trouble
	Urgent bool
	Link   string
}

// findings is the overview's verdict and its list, which begins with what needs action now.
type findings struct {
	Summary       string
	Urgent        int
	Shown, Folded []finding
}

// FoldedUrgent counts the urgent findings in Folded.
func (f findings) FoldedUrgent() int { return max(0, f.Urgent-len(f.Shown)) }

// warningPrefix begins the note for a warning of the status.
const warningPrefix = "Warning: "

func findingsOf(st *api.ClusterStatus, concerns []overview.Concern) findings {
	var urgent, others []finding
	troubles, notes := explain(st)
	for _, t := range troubles {
		urgent = append(urgent, finding{trouble: t, Urgent: true})
	}
	for _, t := range notes {
		if pool.IsRefusal(strings.TrimPrefix(t.What, warningPrefix)) {
			urgent = append(urgent, finding{trouble: t, Urgent: true})
		} else {
			others = append(others, finding{trouble: t})
		}
	}
	for _, c := range concerns {
		f := finding{trouble{What: c.What, Next: c.Next}, c.Urgent, pageOfConcern(c.Reader)}
		if c.Urgent {
			urgent = append(urgent, f)
		} else {
			others = append(others, f)
		}
	}
	all := slices.Concat(urgent, others)
	shown := min(len(all), findingsShown)
	return findings{summary(st, len(troubles), len(urgent)), len(urgent), all[:shown], all[shown:]}
}

func pageOfConcern(e readers.Entry) string {
	switch {
	case e.Kind == "":
		return ""
	case e.Kind == readers.ConsumerGroup:
		return link("/group", "name", e.Name)
	case e.Stops == 0 && e.Kind == readers.Queue:
		return link("/queue", "name", e.Topic)
	}
	return readerLink(e.Topic, e.Kind, e.Name)
}

// summary calls the brokers healthy only if the status has no problem, as 'flotilla cluster status --check' does.
func summary(st *api.ClusterStatus, troubles, urgent int) string {
	text, joint := fmt.Sprintf("All %d brokers are healthy", len(st.Brokers)), ", but "
	switch {
	case troubles > 0:
		return "The cluster needs attention"
	case len(st.Problems) > 0 || st.Controller < 0:
		text, joint = "Cluster changes are in progress", ", and "
	case len(st.Brokers) == 1:
		text = "The broker is healthy"
	}
	if urgent > 0 {
		text += joint + "action is needed on " + plural(urgent, "item")
	}
	return text
}

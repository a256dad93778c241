package broker

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// connectionProblems names the listeners that have recently refused connections at a limit.
func (b *Broker) connectionProblems() (problems []api.PartitionProblem) {
	for _, s := range b.startedServers() {
		if problem := s.ConnectionProblem(); problem != "" {
			problems = append(problems, api.ClusterProblem("broker %d %s", b.cfg.ID, problem))
		}
	}
	slices.SortFunc(problems, func(a, b api.PartitionProblem) int { return strings.Compare(a.Problem, b.Problem) })
	return problems
}

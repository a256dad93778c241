package brokercmd

import metrics "github.com/hashicorp/go-metrics/compat"

// dropRaftLabels spares hashicorp/raft several copies of its metrics' labels for each batch. Nothing in this process
// reads those metrics. The setting is global, so a program that embeds a broker has to decide for itself.
func dropRaftLabels() {
	noLabels := []string{} // nil would allow all
	metrics.UpdateFilterAndLabels(nil, nil, noLabels, nil)
}

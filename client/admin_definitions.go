package client

import (
	"context"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// ExportDefinitions returns a definitions file in RabbitMQ's format, without users. An empty vhost selects all.
func (a *Admin) ExportDefinitions(ctx context.Context, vhost string) ([]byte, error) {
	r, err := routing(ctx, a, "ExportDefinitions", pb.RoutingClient.ExportDefinitions, &pb.RoutingScope{Vhost: vhost})
	return r.GetFile(), err
}

// ImportOptions are the options of ImportDefinitions.
type ImportOptions struct {
	// VHost, unless it is empty, is the virtual host that gets all objects. It must exist.
	VHost string
	// DryRun changes nothing. It does not find conflicts with existing queues, exchanges and topics.
	DryRun bool
}

// ImportReport is the outcome of ImportDefinitions.
type ImportReport struct {
	// Imported counts objects by kind, including those that existed already.
	Imported map[string]int64    `json:"imported,omitempty"`
	Omitted  []OmittedDefinition `json:"omitted,omitempty"`
}

// OmittedDefinition is an object that was not imported, or only in part.
type OmittedDefinition struct {
	Kind   string `json:"kind"`
	VHost  string `json:"vhost"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// ImportDefinitions adds the objects of a RabbitMQ definitions file. It deletes nothing, and can be repeated. A
// malformed file changes nothing, and gives CodeInvalidRequest.
func (a *Admin) ImportDefinitions(ctx context.Context, file []byte, o ImportOptions) (ImportReport, error) {
	r, err := routing(ctx, a, "ImportDefinitions", pb.RoutingClient.ImportDefinitions,
		&pb.ImportDefinitionsRequest{File: file, Vhost: o.VHost, DryRun: o.DryRun})
	report := ImportReport{Imported: r.GetImported()}
	for _, x := range r.GetOmitted() {
		report.Omitted = append(report.Omitted, OmittedDefinition{x.Kind, x.Vhost, x.Name, x.Reason})
	}
	return report, err
}

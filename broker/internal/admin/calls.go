package admin

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Calls between brokers. Their numbers are in the range of package broker.
var (
	// methodProblems asks a broker what is wrong with it. The request is its incarnation as the caller has it on record;
	// empty if there is none.
	methodProblems = calls.Method[string, []api.PartitionProblem]{
		Number: peercall.BrokerProblems, Request: calls.String[string], Response: calls.ListOf(problemFields),
	}
	// methodElect asks a broker to give partitions that it leads to their preferred leaders.
	methodElect = calls.Method[[]api.TopicPartition, []*api.Error]{
		Number: peercall.BrokerElect, Request: calls.ListOf(calls.TopicPartition), Response: calls.Errors,
	}
	methodTenantClients = calls.Method[tenancy.Key, api.ClientList]{Number: peercall.TenantsClients,
		Request: calls.String[tenancy.Key], Response: clientListFields}
	methodClients = calls.Method[struct{}, api.ClientList]{Number: peercall.BrokerClients, Request: calls.Nothing,
		Response: clientListFields}
	methodHistory = calls.Method[api.HistoryRequest, []api.Series]{Number: peercall.BrokerHistory,
		Request:  historyFields,
		Response: calls.ListOf(seriesFields)}
	methodDiagnose = calls.Method[api.DiagnoseRequest, []api.DiagnosticFile]{
		Number: peercall.BrokerDiagnose, Request: diagnoseFields, Response: calls.ListOf(diagnosticFileFields),
	}
)

// Serve answers other brokers from now on.
func (ad *Admin) Serve() {
	methodProblems.Handle(ad.route.Peers, route.Coded(ad.route, ad.cfg.LocalProblems))
	methodStatus.Handle(ad.route.Peers, route.Coded(ad.route, ad.localStatus))
	methodElect.Handle(ad.route.Peers, route.Coded(ad.route, ad.onElect))
	methodTenantClients.Handle(ad.route.Peers, route.Coded(ad.route, ad.onTenantClients))
	methodClients.Handle(ad.route.Peers, route.Coded(ad.route, ad.onClients))
	methodHistory.Handle(ad.route.Peers, route.Coded(ad.route, ad.onHistory))
	methodDiagnose.Handle(ad.route.Peers, route.Coded(ad.route, ad.onDiagnose))
}

// What the messages consist of. See calls.Fields before changing any of it.

func problemFields(f *calls.Fields, p *api.PartitionProblem) {
	calls.TopicPartition(f, &p.TopicPartition)
	calls.String(f, &p.Problem)
}

func clientListFields(f *calls.Fields, l *api.ClientList) {
	calls.List(f, &l.Clients, clientGroupFields)
	calls.List(f, &l.Missing, calls.Int)
	calls.Int(f, &l.Omitted)
}

func clientGroupFields(f *calls.Fields, g *api.ClientGroup) {
	calls.Int(f, &g.Broker)
	calls.String(f, &g.Listener)
	calls.String(f, &g.Host)
	calls.String(f, &g.ClientID)
	calls.String(f, &g.Software)
	calls.String(f, &g.SoftwareVersion)
	calls.Int(f, &g.Connections)
	calls.Int(f, &g.SinceMs)
}

func historyFields(f *calls.Fields, r *api.HistoryRequest) {
	calls.Int(f, &r.Type)
	calls.String(f, &r.Name)
	calls.Int(f, &r.Points)
	calls.Bool(f, &r.Commits)
}

func seriesFields(f *calls.Fields, s *api.Series) {
	calls.Int(f, &s.Broker)
	calls.String(f, &s.Name)
	calls.String(f, &s.Topic)
	calls.String(f, &s.Measure)
	calls.List(f, &s.Points, calls.Int)
}

func diagnoseFields(f *calls.Fields, r *api.DiagnoseRequest) {
	calls.Int(f, &r.Broker)
	calls.Int(f, &r.Profile)
}

func diagnosticFileFields(f *calls.Fields, r *api.DiagnosticFile) {
	calls.String(f, &r.Name)
	calls.Bytes(f, &r.Content)
}

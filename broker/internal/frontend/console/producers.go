package console

import (
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// producersShown is how many producers the page of a topic or queue has.
const producersShown = 20

// producersView is the section on who writes to a topic.
type producersView struct {
	Rows    []producerRow
	Omitted int
	Missing []api.BrokerID
	// Problem says why there is no list.
	Problem string
	Command string
}

type producerRow struct {
	clients.Producer
	MessageRate, ByteRate string
	// Link leads to the producer's connections. It is empty if the user may not see them.
	Link  string
	Chart *chart // nil without a history
}

// producersOf never fails, so that the rest of a page stays available.
func producersOf(q *request, topic string) producersView {
	list, err := clients.ProducersOf(q.Context(), q.broker.(api.Broker),
		clients.ProducersRequest{Topic: topic, Limit: producersShown})
	if ops.IsRefusal(err) {
		return producersView{Problem: "Requires the read permission on the topic, or describe on the cluster."}
	} else if err != nil {
		return producersView{Problem: "The producers are unavailable: " + err.Error()}
	}
	v := producersView{Omitted: list.Omitted, Missing: list.Missing, Command: command("topic", "producers", topic)}
	for _, p := range list.Producers {
		row := producerRow{Producer: p, ByteRate: byteRateOf(p.Bytes),
			MessageRate: strconv.FormatFloat(p.Messages.PerSecond, 'f', 1, 64) + "/s"}
		if p.Host != "" {
			row.Link = link("/clients", "address", p.Host, "user", p.User)
		}
		v.Rows = append(v.Rows, row)
	}
	addProducerCharts(q, topic, v.Rows)
	return v
}

// addProducerCharts adds the last hour to the rows that name their client.
func addProducerCharts(q *request, topic string, rows []producerRow) {
	byName := map[string][]*producerRow{}
	for i := range rows {
		if row := &rows[i]; row.Host != "" {
			name := seriesNameOf(&row.Producer)
			byName[name] = append(byName[name], row)
		}
	}
	if len(byName) == 0 {
		return
	}
	series, err := q.broker.History(q.Context(), api.HistoryRequest{Type: api.ResourceUser, Points: api.HistoryPoints})
	if err != nil {
		return // the rows are complete without their charts
	}
	histories := map[string]history{}
	for _, s := range series {
		if s.Topic == topic && len(byName[s.Name]) == 1 { // a series cannot be divided among protocols or exchanges
			histories[s.Name] = append(histories[s.Name], s)
		}
	}
	for name, h := range histories {
		byName[name][0].Chart = new(newChart("Written", h.sum(api.ProducedBytes, nil), inBytesPerSecond, ""))
	}
}

// seriesNameOf returns a producer's name in api.History, as its tenant sees it.
func seriesNameOf(p *clients.Producer) string {
	who := api.Principal{Type: api.UserPrincipal, Name: p.User}
	if p.User == "" {
		who = api.Anonymous
	} else if p.Tenant != tenancy.Default {
		who.Name, _ = tenancy.SplitLogin(p.User)
	}
	return api.Caller{Principal: who, ClientID: p.ClientID, Host: p.Host}.String()
}

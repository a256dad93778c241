package console

import "github.com/flotilla-log/flotilla/broker/api"

type clientsView struct {
	Pager
	api.ClientList
	Rows    []api.ClientGroup
	Command string
}

// clientsPage shows who is connected to the Kafka listeners.
func clientsPage(q *request) (any, string, error) {
	list, err := q.broker.ListClients(q.Context())
	if err != nil {
		return nil, "", err
	}
	v := &clientsView{ClientList: list, Command: command("cluster", "clients")}
	v.Rows, v.Pager = choose(q, list.Clients, func(c api.ClientGroup) string { return c.ClientID + " " + c.Host })
	return v, "", nil
}

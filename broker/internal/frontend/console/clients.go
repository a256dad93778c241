package console

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/clients"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// connectionRow is a connection with the texts that the pages show for it.
type connectionRow struct {
	clients.Connection
	Host, In, Out string
}

func connectionRows(list []clients.Connection) (rows []connectionRow) {
	for _, c := range list {
		rows = append(rows, connectionRow{c, server.HostOf(c.Address), byteRateOf(c.BytesIn), byteRateOf(c.BytesOut)})
	}
	return rows
}

func byteRateOf(r rate.Reading) string { return bytesOf(int64(r.PerSecond+0.5)) + "/s" }

// connectionFilters are the parameters of /clients besides find and page.
var connectionFilters = []string{"protocol", "user", "address", "broker", "order"}

// connectionColumns have the keys of clients.Order.
var connectionColumns = []listColumn{
	{Key: "address", Title: "Address"},
	{Key: "protocol", Title: "Protocol"},
	{Key: "user", Title: "User"},
	{Key: "client", Title: "Client"},
	{Key: "software", Title: "Software", Wide: true},
	{Key: "broker", Title: "Broker", Number: true, Wide: true},
	{Key: "in", Title: "In", Number: true, Wide: true},
	{Key: "out", Title: "Out", Number: true, Wide: true},
	{Key: "age", Title: "Age", Number: true, Wide: true},
}

// flagOfFilter returns the flag of connection list for a filter. The flag --user is the command's own login.
func flagOfFilter(name string) string {
	if name == "user" {
		return "login"
	}
	return name
}

type clientsView struct {
	Pager
	clients.List
	Rows     []connectionRow
	Form     form
	Filtered bool
	// AnyProtocol is the page with all of its filters but the protocol.
	AnyProtocol string
	// Cut says that more connections match than the pages can reach.
	Cut bool
	// Open and Closed divide Matched.
	Open, Closed int
	Order        listOrder
	Command      string
}

// OpenOf counts the open connections of a protocol.
func (*clientsView) OpenOf(p clients.ProtocolCount) int { return p.Connections - p.Closed }

// connectionsRequest returns the request for the filters in a page's address.
func connectionsRequest(q *request) (req clients.ListRequest, f form, err error) {
	f = form{"find": strings.TrimSpace(q.FormValue("find"))}
	for _, name := range connectionFilters {
		f[name] = strings.TrimSpace(q.FormValue(name))
	}
	req = clients.ListRequest{Protocol: f["protocol"], User: f["user"], Address: f["address"], Find: f["find"],
		Order: clients.Order(f["order"])}
	broker, err := f.number("broker")
	if f["broker"] != "" {
		req.Brokers = []api.BrokerID{api.BrokerID(broker)}
	}
	return req, f, err
}

// clientsPage shows the connections of all protocols. The brokers filter and sort them, and send only as many as the
// pages up to this one have.
func clientsPage(q *request) (any, string, error) {
	req, f, err := connectionsRequest(q)
	if err != nil {
		return nil, "", err
	}
	page, _ := strconv.Atoi(q.FormValue("page")) // anything but a number means the first page
	page = min(max(page, 1), clients.MaxLimit/perPage)
	req.Limit = page * perPage
	list, err := clients.ListConnections(q.Context(), q.broker.(api.Broker), req)
	if err != nil {
		return nil, "", err
	}
	v := &clientsView{List: list, Form: f, Filtered: f["find"] != "", Cut: list.Matched > clients.MaxLimit,
		Order: orderOf(q, connectionColumns, ""), AnyProtocol: q.relink("protocol", "", "page", "")}
	for _, p := range list.Protocols {
		v.Open += v.OpenOf(p)
		v.Closed += p.Closed
	}
	v.Pager = pagerOfPrefix(len(list.Connections), list.Matched, f["find"])
	v.Rows = connectionRows(list.Connections[max(v.From-1, 0):v.To])
	v.repeatFilters()
	return v, "", nil
}

// pagerOfPrefix returns the last page of the first connections of a longer list.
func pagerOfPrefix(length, total int, find string) Pager {
	page := max(1, (length+perPage-1)/perPage)
	p := Pager{Find: find, Total: total, From: min((page-1)*perPage+1, length), To: length, Now: page, Before: page - 1}
	if length < min(total, clients.MaxLimit) {
		p.After = page + 1
	}
	return p
}

// repeatFilters sets the command that has the page's filters.
func (v *clientsView) repeatFilters() {
	words := []string{"connection", "list"}
	for _, name := range connectionFilters {
		if value := v.Form[name]; value != "" {
			words = append(words, "--"+flagOfFilter(name)+"="+value)
			v.Filtered = v.Filtered || name != "order"
		}
	}
	if v.Find != "" {
		words = append(words, "--find="+v.Find)
	}
	v.Command = command(words...)
}

type connectionView struct {
	// Rows has the connection once for each of its users. It is empty if the connection has closed.
	Rows    []connectionRow
	Missing []api.BrokerID
	Command string
}

// connectionPage shows the connection with an ID, or with a client's address and port.
func connectionPage(q *request) (any, string, error) {
	req, _, err := connectionsRequest(q)
	if err != nil {
		return nil, "", err
	}
	req.ID, req.Order = q.FormValue("id"), clients.ByNewest
	if req.ID == "" && req.Address == "" {
		return nil, "", api.Errorf(api.CodeInvalidRequest, "a connection's ID or address is required")
	}
	list, err := clients.ListConnections(q.Context(), q.broker.(api.Broker), req)
	if err != nil {
		return nil, "", err
	}
	v := &connectionView{Missing: list.Missing, Command: command("connection", "list")}
	for _, row := range connectionRows(list.Connections) {
		if row.ID == list.Connections[0].ID {
			v.Rows, v.Command = append(v.Rows, row), command("connection", "describe", row.ID)
		}
	}
	return v, "", nil
}

var connectionActions = []action{{
	Name: "close-connection", Group: "Connections", Title: "Close a connection", Button: "Close connection",
	Does: "connection close", plan: planCloseConnection, run: runCloseConnection,
	About: "Disconnects a client. Most clients reconnect by themselves.",
	Fields: []field{
		{Name: "id", Label: "Connection", Kind: "text", Hint: "Its ID, from the Connections page."},
		{Name: "reason", Label: "Reason", Kind: "text", Optional: true,
			Hint: "For the audit log, and for clients of AMQP, STOMP and MQTT 5."},
	},
}}

func planCloseConnection(ctx context.Context, b Broker, f form) (plan, error) {
	if f["id"] == "" {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "a connection's ID is required: see the Connections page")
	}
	if err := clients.CheckReason(f["reason"]); err != nil {
		return plan{}, err
	}
	list, err := clients.ListConnections(ctx, b.(api.Broker), clients.ListRequest{ID: f["id"]})
	if err != nil {
		return plan{}, err
	}
	if len(list.Missing) > 0 {
		return plan{}, api.Errorf(api.CodeLeaderNotAvailable, "broker %s does not answer", joinIDs(list.Missing))
	}
	words := []string{"connection", "close", f["id"]}
	if f["reason"] != "" {
		words = append(words, "--reason="+f["reason"])
	}
	p := plan{table: table{Heads: []string{"Protocol", "User", "Client", "Address"}}, Command: command(words...)}
	for _, c := range list.Connections {
		if c.ClosedMs == 0 {
			p.row(c.Protocol, cmp.Or(c.User, "–"), cmp.Or(c.ClientID, c.Software, "–"), c.Address)
		}
	}
	if len(p.Rows) == 0 {
		return plan{}, clients.NotOpen(f["id"])
	}
	p.Text = fmt.Sprintf("Closes connection %s at broker %d.", f["id"], list.Connections[0].Broker)
	p.Notes = []string{"As after any disconnect, its unacknowledged messages are delivered again, its exclusive queues " +
		"are deleted with their messages, and its MQTT will is published. The client may reconnect."}
	return p, nil
}

func runCloseConnection(ctx context.Context, b Broker, f form) (string, error) {
	_, err := clients.CloseConnection(ctx, b.(api.Broker), clients.CloseRequest{ID: f["id"], Reason: f["reason"]})
	return "/clients", err
}

package console

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/routes"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// routeView is the form of a routing dry run, with its result.
type routeView struct {
	Request routes.Request
	Kinds   []routeKind
	// Asked is false until the form is submitted. Refused says why the request was invalid.
	Asked   bool
	Refused string
	// Steps and Stores are the first perPage of the route's hops and targets. The pager is for the subscribers.
	Route       routes.Route
	Steps       []routes.Hop
	Stores      []routes.Target
	Subscribers []mqtt.Match
	Pager
	Path, Command string
}

type routeKind struct {
	Kind  routes.Kind
	Title string
}

var routeKinds = []routeKind{{routes.Exchange, "Exchange"}, {routes.MQTTTopic, "MQTT topic"}, {routes.Topic, "Topic"}}

func routePage(q *request) (any, string, error) {
	req := routes.Request{Kind: routes.Kind(cmp.Or(q.FormValue("kind"), string(routes.Exchange))),
		Name: q.FormValue("name"), Key: q.FormValue("key"), VHost: q.FormValue("vhost"), Headers: q.FormValue("headers")}
	if !slices.ContainsFunc(routeKinds, func(k routeKind) bool { return k.Kind == req.Kind }) {
		return nil, "", api.Errorf(api.CodeInvalidRequest, "a route cannot begin at a %.64q", req.Kind)
	}
	v := &routeView{Request: req, Kinds: routeKinds, Asked: q.Form.Has("name"), Command: routeCommand(req)}
	if !v.Asked {
		return v, "", nil
	}
	v.Refused = unusedInRoute(req)
	if v.Refused != "" {
		return v, "", nil
	}
	route, err := routes.Preview(q.Context(), q.broker.(api.Broker), req)
	if err != nil && ops.IsRefusal(err) {
		return nil, "", err
	}
	if err != nil { // the form stays, so that the user can correct it
		v.Refused = err.Error()
		return v, "", nil
	}
	v.Route = route
	v.Steps, v.Stores = route.Hops[:min(len(route.Hops), perPage)], route.Targets[:min(len(route.Targets), perPage)]
	v.Subscribers, v.Pager = choose(q, route.Subscribers,
		func(m mqtt.Match) string { return m.ClientID + " " + m.Filter })
	v.Path = link("/route", "kind", req.Kind, "name", req.Name, "key", req.Key, "vhost", req.VHost,
		"headers", req.Headers)
	return v, "", nil
}

// unusedInRoute says why a field that is filled in would have no effect, if there is one.
func unusedInRoute(req routes.Request) string {
	switch {
	case req.Kind != routes.Exchange && (req.VHost != "" || req.Headers != ""):
		return "a virtual host and headers apply only to an exchange"
	case req.Kind == routes.MQTTTopic && req.Key != "":
		return "a key does not apply to an MQTT topic, which is the record's key"
	}
	return ""
}

// routeCommand joins each flag with its value, which may be empty or begin with a dash.
func routeCommand(req routes.Request) string {
	words := []string{"routing", "preview", "--" + string(req.Kind) + "=" + req.Name}
	if req.Key != "" && req.Kind != routes.MQTTTopic {
		words = append(words, "--key="+req.Key)
	}
	if req.VHost != "" && req.Kind == routes.Exchange {
		words = append(words, "--vhost="+req.VHost)
	}
	if req.Headers != "" && req.Kind == routes.Exchange {
		words = append(words, "--headers="+req.Headers)
	}
	return command(words...)
}

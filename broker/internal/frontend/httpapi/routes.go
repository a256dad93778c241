package httpapi

import (
	"cmp"
	_ "embed"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

//go:embed openapi.yaml
var openAPI []byte

// call is one operation of openapi.yaml.
type call struct {
	name, method, path string
	query              string // the parameters, separated by spaces
	usage              api.Usage
	handle             func(*request) error
}

const (
	readParameters = "partition offset time cursor group isolation encoding"
	followCall     = "followTopic"
	appendCall     = "appendToKey"
)

var routes = []call{
	{"getOpenAPI", "GET", "/openapi.yaml", "", api.UsesTime, (*request).document},
	{"listTopics", "GET", "/v1/topics", "", api.UsesTime, (*request).listTopics},
	{"createTopic", "POST", "/v1/topics", "", api.UsesMutations, (*request).createTopic},
	{"describeTopic", "GET", "/v1/topics/{topic}", "", api.UsesTime, (*request).describeTopic},
	{"produce", "POST", "/v1/topics/{topic}/records", "format partition expected_offset keep_partitions",
		api.UsesProduce, (*request).produce},
	{"readRecords", "GET", "/v1/topics/{topic}/records", readParameters + " max wait_ms", api.UsesFetch, (*request).poll},
	{followCall, "GET", "/v1/topics/{topic}/events", readParameters + " max access_token",
		api.UsesFetch, (*request).follow},
	{"getKey", "GET", "/v1/topics/{topic}/keys/{key}", "key_encoding partition encoding",
		api.UsesFetch, (*request).latestOfKey},
	{"readKeyHistory", "GET", "/v1/topics/{topic}/keys/{key}/records", "key_encoding partition encoding offset max",
		api.UsesFetch, (*request).historyOfKey},
	{appendCall, "POST", "/v1/topics/{topic}/keys/{key}/records", "key_encoding partition format",
		api.UsesProduce, (*request).appendToKey},
	{"commitOffsets", "POST", "/v1/groups/{group}/offsets", "", api.UsesTime, (*request).commitOffsets},
	{"listOffsets", "GET", "/v1/groups/{group}/offsets", "", api.UsesTime, (*request).listOffsets},
	{"sendMessages", "POST", "/v1/queues/{queue}/messages", "format", api.UsesProduce, (*request).sendMessages},
	{"receiveMessages", "POST", "/v1/queues/{queue}/receive", "subscription max wait_ms lock_ms encoding",
		api.UsesFetch, (*request).receiveMessages},
	{"settleMessages", "POST", "/v1/queues/{queue}/settle", "subscription", api.UsesTime, (*request).settleMessages},
	{"listClustersV3", "GET", "/v3/clusters", "", api.UsesTime, (*request).listClusters},
	{"produceV3", "POST", "/v3/clusters/{cluster}/topics/{topic}/records", "readable",
		api.UsesProduce, (*request).produceV3},
}

var router = newRouter()

func newRouter() *rest.Router[*call] {
	router := &rest.Router[*call]{Accepts: func(variable, value string) bool {
		return value != "" && (variable == "key" || utf8.ValidString(value))
	}}
	for i, c := range routes {
		router.Add(c.method, c.path, &routes[i])
	}
	return router
}

// match finds the request's call, and checks the names of its parameters.
func (q *request) match() error {
	path := strings.TrimSuffix(rest.RawPath(q.Request), "/")
	if strings.HasPrefix(path, "/kafka/v3/") { // as in Confluent Server and Confluent Cloud
		path = strings.TrimPrefix(path, "/kafka")
	}
	found, refusal := router.Match(q.Request, path)
	switch {
	case refusal == nil:
		q.call = *found
		return cmp.Or(q.parseQuery(), q.checkUnconditional())
	case refusal.Status == http.StatusNotFound:
		return refuse(http.StatusNotFound, "unknown path %.200q: see /openapi.yaml", q.URL.Path)
	}
	q.w.Header().Set("Allow", strings.Join(refusal.Allowed, ", "))
	return refuse(http.StatusMethodNotAllowed, "use %s", strings.Join(refusal.Allowed, " or "))
}

func (q *request) document() error {
	q.respond(http.StatusOK, "application/yaml", openAPI)
	return nil
}

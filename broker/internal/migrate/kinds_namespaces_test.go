package migrate_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// pulsarAdmin makes a call that must succeed, with want in its response.
func (s *session) pulsarAdmin(method, path, body, want string) {
	url := "http://"
	if s.at.certified() {
		url = "https://"
	}
	url += s.at.later("pulsar-http") + "/admin/v2/" + path
	web := http.Client{Transport: &http.Transport{TLSClientConfig: s.at.tls, DisableKeepAlives: true}}
	resp := try(web.Do(try(http.NewRequestWithContext(s.ctx, method, url, strings.NewReader(body))).must(s))).must(s)
	defer resp.Body.Close()
	if got := string(try(io.ReadAll(resp.Body)).must(s)); resp.StatusCode >= 300 || !strings.Contains(got, want) {
		s.Fatalf("%s %s: %s %s, want %s", method, path, resp.Status, got, want)
	}
}

const namespacePolicies = `"deduplicationEnabled":true,` +
	`"retention_policies":{"retentionTimeInMinutes":-1,"retentionSizeInMB":5},` +
	`"autoTopicCreationOverride":{"allowAutoTopicCreation":true,"topicType":"partitioned","defaultNumPartitions":1},` +
	`"schema_compatibility_strategy":"FORWARD","schema_validation_enforced":true,"is_allow_auto_update_schema":false,` +
	`"properties":{"a":"b"}`

func writeNamespaces(s *session, name string) {
	if !s.at.certified() {
		s.pulsarAdmin("PUT", "tenants/"+name, `{"adminRoles":["ada"]}`, "")
	}
	s.pulsarAdmin("PUT", "namespaces/public/"+name, "{"+namespacePolicies+"}", "")
	s.pulsarAdmin("GET", "persistent/public/"+name+"/a:b/partitions?checkAllowAutoCreation=true", "", "")
	s.pulsarAdmin("POST", "schemas/public/"+name+"/a:b/schema", `{"type":"INT32"}`, "")
}

func checkNamespaces(s *session, name string) {
	if !s.at.certified() {
		s.pulsarAdmin("GET", "tenants/"+name, "", "ada")
	}
	s.pulsarAdmin("GET", "namespaces/public/"+name, "", namespacePolicies)
	s.pulsarAdmin("GET", "persistent/public/"+name, "", "/a:b-partition-0")
	s.pulsarAdmin("POST", "schemas/public/"+name+"/a:b/version", `{"type":"INT32"}`, `"version":0`)
}

func writeLongName(s *session, name string) {
	s.pulsarAdmin("PUT", "persistent/public/default/"+strings.Repeat(name, 30), "", "")
}

func checkLongName(s *session, name string) {
	s.pulsarAdmin("GET", "persistent/public/default", "", strings.Repeat(name, 30))
}

func TestNamespacesSurviveRestarts(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		ok(t, cfg.SetOption("pulsar-http-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	s.eventually("the feature level", func() bool { return c.Broker(1).Metadata(nil).Level >= feature.Pulsar })
	writeNamespaces(s, "namespaces")
	for _, stop := range []func(api.BrokerID){c.Crash, c.Stop} {
		stop(1)
		c.Restart(1)
		checkNamespaces(connectTo(t, c), "namespaces")
	}
}

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/console"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestReleasedSettings(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ofBroker, err := c.Broker(1).BrokerSettings(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	compareWithRelease(t, "settings", settingSurface(ofBroker))

	for i := range ofBroker {
		ofBroker[i].ReadOnly = true
	}
	expectLost(t, "settings", settingSurface(ofBroker), "broker num.partitions dynamic")
}

// settingSurface lists the settings of brokers, topics and groups. The defaults of a broker's are those of its flags.
func settingSurface(ofBroker []api.BrokerSetting) (out []string) {
	for _, s := range ofBroker {
		out = append(out, fmt.Sprintf("broker %s type %d", s.Key, s.Type))
		if !s.ReadOnly {
			out = append(out, "broker "+s.Key+" dynamic")
		}
	}
	for _, s := range metadata.DescribeSettings(nil, 3) {
		out = append(out, fmt.Sprintf("topic %s type %d default %q", s.Key, metadata.TopicSettingType(s.Key), s.Value))
		if _, ok := metadata.OwnSetting(s.Key); ok {
			out = append(out, "group "+s.Key)
		}
	}
	for _, s := range metadata.GroupSettings {
		out = append(out, fmt.Sprintf("group %s type %d default %q", s.Key, s.Type, s.Default))
	}
	return out
}

// TestReleasedTopicValues covers the choices of topic settings, and the settings that are listed only where they are
// set. The list is kept by hand.
func TestReleasedTopicValues(t *testing.T) {
	var accepted []string
	for _, line := range releasedLines(t, "topic-values") {
		key, value, _ := strings.Cut(line, "=")
		if metadata.ValidateSettings(map[string]string{key: value}) == nil {
			accepted = append(accepted, line)
		}
	}
	for _, line := range lostSinceRelease(t, "topic-values", accepted) {
		t.Errorf("no longer accepted: %s", line)
	}
}

// TestReleasedRoutes asks a broker for each route. A ServeMux cannot list its routes, so the list is kept by hand.
func TestReleasedRoutes(t *testing.T) {
	for _, route := range lostSinceRelease(t, "routes", servedRoutes(t, console.Full)) {
		t.Errorf("no longer served: %s", route)
	}
	expectLost(t, "routes", servedRoutes(t, console.ReadOnly), "POST /produce", "POST /do")
}

func servedRoutes(t *testing.T, mode console.Mode) []string {
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.MetricsAddr, cfg.Profiles, cfg.Console = "127.0.0.1:0", true, mode
	}})
	ask := func(method, path string) (status int, allowed string) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.Broker(1).MetricsAddr()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		return resp.StatusCode, resp.Header.Get("Allow")
	}
	return slices.DeleteFunc(releasedLines(t, "routes"), func(route string) bool {
		method, path, _ := strings.Cut(route, " ")
		// The answer to another method names the route's methods, without running a handler that needs arguments.
		if _, allowed := ask(http.MethodOptions, path); allowed != "" {
			return !strings.Contains(allowed, method)
		}
		status, _ := ask(method, path)
		return status != http.StatusOK
	})
}

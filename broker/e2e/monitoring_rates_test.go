package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestRates(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders = false
		for _, listener := range []string{"rabbitmq-http", "sqs", "mqtt"} {
			if err := cfg.SetOption(listener+"-addr", "127.0.0.1:0"); err != nil {
				t.Error(err)
			}
		}
	}})
	ratesSuite{t, c}.awaitLevel()
	for _, test := range []struct {
		name string
		run  func(ratesSuite)
	}{
		{"KEDA with other protocols", testKEDA},
		{"kinds of deliveries", testDeliveries},
		{"exchanges", testExchanges},
		{"stream", testStream},
		{"subscription", testSubscription},
		{"connection", testConnection},
		{"channel", testChannel},
		{"leader change", testLeaderChange}, // last, because it stops a broker
	} {
		t.Run(test.name, func(t *testing.T) {
			c.T = t
			test.run(ratesSuite{t, c})
		})
	}
	c.T = t
}

type ratesSuite struct {
	*testing.T
	c *brokertest.Cluster
}

func (s ratesSuite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s ratesSuite) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

func (s ratesSuite) awaitLevel() {
	s.c.Eventually("the feature level", func() error {
		for _, id := range s.c.Running() {
			if level := s.c.Broker(id).Metadata(nil).Level; level < feature.MessageRates {
				return fmt.Errorf("broker %d has level %d", id, level)
			}
		}
		return nil
	})
}

// channel opens a channel with publisher confirms on a new connection.
func (s ratesSuite) channel(id api.BrokerID, vhost string) *amqp.Channel {
	s.Helper()
	conn, err := amqp.DialConfig(s.c.AMQPURL(id), amqp.Config{Vhost: vhost,
		Properties: amqp.Table{"connection_name": s.Name()}})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	s.must(err)
	s.must(ch.Confirm(false))
	return ch
}

// publish sends n messages of five bytes, and waits for their confirms.
func (s ratesSuite) publish(ch *amqp.Channel, exchange, key string, mandatory bool, n int) {
	s.Helper()
	for range n {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, mandatory, false,
			amqp.Publishing{Body: []byte("hello")})
		s.must(err)
		if !confirm.Wait() {
			s.Fatal("a message was refused")
		}
	}
}

// call decodes the response to a request, unless into is nil.
func (s ratesSuite) call(req *http.Request, into any) error {
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	if into == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(into)
}

// manage calls the management API of a broker.
func (s ratesSuite) manage(id api.BrokerID, method, path string, into any) error {
	req, err := http.NewRequestWithContext(s.Context(), method,
		"http://guest:guest@"+s.c.Broker(id).Addr("rabbitmq-http")+"/api/"+path, nil)
	s.must(err)
	return s.call(req, into)
}

// field follows a path such as message_stats.ack. The step 0 leads to the first item of a list.
func field(value any, path string) any {
	for step := range strings.SplitSeq(path, ".") {
		if list, _ := value.([]any); len(list) > 0 && step == "0" {
			value = list[0]
			continue
		}
		o, _ := value.(map[string]any)
		value = o[step]
	}
	return value
}

// check compares fields with words of the form PATH=VALUE, or PATH>0.
func check(result any, words string) error {
	for word := range strings.FieldsSeq(words) {
		path, want, _ := strings.Cut(word, "=")
		path, positive := strings.CutSuffix(path, ">0")
		got := field(result, path)
		if number, _ := got.(float64); positive && number <= 0 || !positive && fmt.Sprint(got) != want {
			return fmt.Errorf("want %s in %v", word, result)
		}
	}
	return nil
}

// await waits until each running broker answers as wanted. See check.
func (s ratesSuite) await(path, words string) {
	s.Helper()
	for _, id := range s.c.Running() {
		s.c.Eventually(path, func() error {
			var result any
			if err := s.manage(id, "GET", path, &result); err != nil {
				return err
			}
			return check(result, words)
		})
	}
}

// counts puts message_stats before each word.
func counts(words string) string {
	return " message_stats." + strings.Join(strings.Fields(words), " message_stats.")
}

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/rabbitmq/amqp091-go"
)

func TestForgedUserIDIsAudited(t *testing.T) {
	t.Parallel()
	b := startSecured(t)
	config := b.operator.certified
	for claimed, accepted := range map[string]func(claimed string) bool{
		"by-amqp091": func(claimed string) bool {
			return confirmed(t, b.channel(t, config), "amq.topic", "k", amqp091.Publishing{UserId: claimed})
		},
		"by-amqp10": func(claimed string) bool {
			conn, err := amqp.Dial(t.Context(), "amqps://"+b.Broker(1).Addr("amqp"), &amqp.ConnOptions{TLSConfig: config})
			must(t, err)
			defer conn.Close()
			session, err := conn.NewSession(t.Context(), nil)
			must(t, err)
			sender, err := session.NewSender(t.Context(), "topic://k", nil)
			must(t, err)
			m := &amqp.Message{Value: "m", Properties: &amqp.MessageProperties{UserID: []byte(claimed)}}
			return sender.Send(t.Context(), m, nil) == nil
		},
		"by-stomp": func(claimed string) bool {
			return b.operator.root().ask("SEND|destination:/topic/k|user-id:" + claimed + "|m")["command"] != "ERROR"
		},
		"by-http": func(claimed string) bool {
			web := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
			body := `{"routing_key":"k","payload":"m","payload_encoding":"string","properties":{"user_id":"` + claimed + `"}}`
			response, err := web.Post("https://"+b.Broker(1).Addr("rabbitmq-http")+"/api/exchanges/%2F/amq.topic/publish",
				"application/json", strings.NewReader(body))
			must(t, err)
			defer response.Body.Close()
			return response.StatusCode != http.StatusBadRequest
		},
	} {
		if accepted(claimed) {
			t.Fatalf("the message %s was not refused", claimed)
		}
		line := regexp.MustCompile(`"event":"refusal".*"principal":"User:broker-1".*user.` + claimed)
		b.Eventually("the entry "+claimed, func() error {
			log, err := os.ReadFile(filepath.Join(b.dir, "audit.log"))
			if err == nil && !line.Match(log) {
				return fmt.Errorf("the log has %s", log)
			}
			return err
		})
	}
}

func TestOwnUserIDIsDelivered(t *testing.T) {
	t.Parallel()
	p := startSecured(t).operator.root()
	p.send("/queue/signed", "user-id:broker-1|m").subscribe("/queue/signed")
	p.next("user-id:broker-1", "JMSXUserID:broker-1")
}

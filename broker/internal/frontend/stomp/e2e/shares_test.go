package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

// A user who may only connect takes all that it can get of a pool, with several connections and ever smaller requests.
func TestOneUserCannotUseUpAPool(t *testing.T) {
	t.Parallel()
	declare := func(t *testing.T, ch *amqp091.Channel, name string, size int) (string, bool) {
		q, err := ch.QueueDeclare(name, false, false, true, false, amqp091.Table{"note": strings.Repeat("x", size)})
		if err != nil && !strings.Contains(err.Error(), "its share") {
			t.Fatal(err)
		}
		return q.Name, err == nil
	}
	b := startSecured(t)
	must(t, b.operator.admin.CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "unrelated", Principal: "User:*", Host: "*", Operation: "describe"}))
	greedy, modest := b.certificate(t, "greedy"), b.certificate(t, "modest")
	for pool, take := range map[string]func(t *testing.T, ch *amqp091.Channel, size int) bool{
		"server-named queues": func(t *testing.T, ch *amqp091.Channel, size int) bool {
			_, ok := declare(t, ch, "", size)
			return ok
		},
		"definitions": func(t *testing.T, ch *amqp091.Channel, size int) bool {
			_, ok := declare(t, ch, "amq.gen-jms."+rand.Text(), size)
			return ok
		},
		"volatile messages": func(t *testing.T, ch *amqp091.Channel, size int) bool {
			name, ok := declare(t, ch, "", 0)
			return ok && confirmed(t, ch, "", name, amqp091.Publishing{Body: make([]byte, 4*size)})
		},
	} {
		t.Run(pool, func(t *testing.T) {
			for i, size := range []int{60_000, 60_000, 4000, 0} {
				taken := 0
				for ch := b.channel(t, greedy); take(t, ch, size); {
					taken++
				}
				if i < 2 && taken == 0 {
					t.Errorf("connection %d of the user got nothing", i+1)
				}
			}
			if !take(t, b.channel(t, modest), 60_000) {
				t.Error("another user got nothing")
			}
			dial(t, b.operator.addr, modest).connect().subscribe("/temp-topic/t").send("/temp-topic/t", "m").gets("m")
		})
	}
}

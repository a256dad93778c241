package amqpmirror

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// delayBilling sends a message to the queue billing that is due in three seconds.
func (s *site) delayBilling() {
	ch := s.channel()
	s.must(ch.Confirm(false))
	s.must(ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false,
		amqp.Table{"x-delayed-type": "direct"}))
	s.queue("billing", nil, "later", "paid")
	confirm, err := ch.PublishWithDeferredConfirm("later", "paid", false, false,
		amqp.Publishing{Body: []byte("due"), Headers: amqp.Table{"x-delay": 3000}})
	s.must(err)
	if !confirm.Wait() {
		s.Fatal("the delayed message was refused")
	}
}

func TestDelayedMessagesSwitchOver(t *testing.T) {
	east, west := start(t), start(t)
	west.follow(east, linkName, ".*")
	east.delayBilling()
	west.awaitDefinitions(east.definitions())
	west.must(west.switchOver())
	west.expect("billing", "due")
}

func TestSwitchoverNeedsTheDelayQueue(t *testing.T) {
	east, west := start(t), start(t)
	east.delayBilling()
	east.expect("billing", "due")
	west.follow(east, linkName, "billing")
	west.awaitRounds()
	west.refused(west.switchOver(), mq.DelayQueue)
}

package browsertest

import (
	"errors"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// routing creates an exchange, a binding and a policy, watches their effects with an AMQP client, and deletes them.
func (p *tab) routing(c *cluster) {
	const exchange = `<i id="injected">shop</i>`
	ch := c.channel("shop")
	_, err := ch.QueueDeclare("parcels", true, false, false, false, nil)
	c.must(err)
	c.must(ch.Confirm(false))
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	isRouted := func(body string) bool {
		confirmation, err := ch.PublishWithDeferredConfirm(exchange, "parcel.sent", true, false,
			amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent, ContentType: "text/plain"})
		c.must(err)
		_, err = confirmation.WaitContext(c.t.Context())
		c.must(err)
		return len(returned) == 0
	}

	p.menu("Protocols")
	p.follow("exchanges")
	p.enter("Create an exchange")
	p.choose("Type", "topic")
	p.preview("Exchange", exchange)
	p.sees("Creates the topic exchange " + exchange)
	p.fits("create-exchange")
	p.enter("Create")
	p.seesRow(exchange, "topic", "durable")
	p.fits("exchanges")

	p.follow("bindings", "Create a binding")
	p.preview("Exchange", exchange, "Destination", "parcels", "Routing key", "parcel.*")
	p.lacks("There is no")
	p.follow("Create")
	p.seesRow(exchange, "queue parcels", "parcel.*")
	p.fits("bindings")

	p.follow("policies", "Create a policy")
	p.preview("Policy", "short", "Pattern", "^parcels$", "Definition", `{"max-length": 1}`)
	p.fits("create-policy")
	p.follow("Save policy")
	p.seesRow("short", "^parcels$", `{"max-length":1}`)
	p.fits("policies")
	if !isRouted("first") || !isRouted("second") {
		c.t.Fatal("the binding routes nothing")
	}
	p.visit("/queue?name=parcels")
	p.seesRow("max-length", "policy short")
	p.sees("1 ready")

	p.visit("/records?topic=parcels")
	p.do("opening the record", chromedp.Click(`(//*[@class="records"]//summary)[1]`))
	p.sees("amqp:envelope", `routing key "parcel.sent", persistent, content type "text/plain"`)
	p.fits("envelope")
	if ask[bool](p, `!!document.getElementById("injected")`) {
		c.t.Error("the name of the exchange has become an element")
	}

	p.visit("/routing?show=policies")
	p.followIn("short", "Delete")
	p.follow("Delete policy")
	p.sees("There are no policies")
	p.follow("bindings")
	p.followIn("parcels", "Delete")
	p.follow("Delete binding")
	p.sees("There are no bindings")
	if isRouted("third") {
		c.t.Error("the deleted binding still routes")
	}
	p.follow("exchanges")
	p.followIn("shop", "Delete")
	p.sees("with 0 bindings")
	p.follow("Delete exchange")
	p.lacks(exchange)
	err = ch.ExchangeDeclarePassive(exchange, "topic", true, false, false, false, nil)
	if refusal, ok := errors.AsType[*amqp.Error](err); !ok || refusal.Code != amqp.NotFound {
		c.t.Errorf("looking for the deleted exchange: %v", err)
	}
}

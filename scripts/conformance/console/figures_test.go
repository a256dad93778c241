package browsertest

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

func (p *tab) figures(c *cluster) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 4*patience)
	defer cancel()
	p.recordCounts(ctx, c)
	p.deliveryCounts(ctx, c)
}

// recordCounts has a topic with one record, and a transaction marker that takes a second offset.
func (p *tab) recordCounts(ctx context.Context, c *cluster) {
	c.run("topic create marked --partitions 1")
	producer, err := c.client.NewProducer(client.WithTransactionalID("marked"))
	if err != nil {
		p.t.Fatal(err)
	}
	defer producer.Close(ctx)
	txn, err := producer.BeginTransaction(ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	if err := errors.Join(producer.Produce(ctx, &client.Record{Topic: "marked"}), txn.Commit(ctx)); err != nil {
		p.t.Fatal(err)
	}
	p.visit("/topic?name=marked")
	p.sees("at most 2 records")
	p.follow("Delete", "Preview")
	p.sees("permanently: at most 2 records")
	c.run("consume marked --group counting --from earliest --count 1")
	for _, path := range []string{"/groups", "/group?name=counting", "/topics"} {
		p.visit(path)
		p.sees("Records are counted by offsets")
	}
	p.sees("a count can be too high")
}

func (p *tab) deliveryCounts(ctx context.Context, c *cluster) {
	c.run("queue create failing --partitions 1 --max-deliveries 5")
	c.produce("failing", &kgo.Record{Value: []byte("poison")})
	for range 5 {
		taken, err := c.client.Queue("failing").Receive(ctx, 1, time.Minute)
		if err != nil {
			p.t.Fatal(err)
		}
		if err := taken[0].Release(ctx, time.Millisecond); err != nil {
			p.t.Fatal(err)
		}
	}
	p.visit("/queue?name=failing.dead")
	p.seesRow("poison", "5 at source", "0 here", "Reached the delivery limit")
	p.snapshot("deliveries")
	p.visit("/record?topic=failing&partition=0&offset=0")
	p.seesRow("failing.dead", "\t5\t", "Reached the delivery limit")
}

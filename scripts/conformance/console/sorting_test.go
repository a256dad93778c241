package browsertest

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// longList is more rows than one page has. In each list, the row that a column brings to the top is last by name.
const longList = 52

// beginsWith waits until the first row of the list has all of the words.
func (p *tab) beginsWith(words ...string) {
	p.t.Helper()
	for _, w := range words {
		p.until("the first row has "+w, fmt.Sprintf(`document.querySelector("tbody tr").innerText.includes(%q)`, w))
	}
}

func (p *tab) sortBy(column string) {
	p.t.Helper()
	p.followAt("//thead" + control(column))
}

// sortsByEveryColumn checks that each heading sorts the list in both directions.
func (p *tab) sortsByEveryColumn() {
	p.t.Helper()
	for column := range strings.SplitSeq(ask[string](p,
		`[...document.querySelectorAll("thead th")].map((th) => th.textContent).join()`), ",") {
		directions := map[string]bool{}
		for range 2 {
			p.sortBy(column)
			sorted := ask[string](p, `(th => th.textContent + " " + th.ariaSort)(document.querySelector("[aria-sort]"))`)
			directions[sorted] = true
		}
		if !directions[column+" ascending"] || !directions[column+" descending"] {
			p.t.Errorf("%s gives the orders %v", column, directions)
		}
	}
}

func (p *tab) sortedTopics(c *cluster) {
	var names []string
	for i := range longList {
		names = append(names, fmt.Sprintf("list-%02d", i))
	}
	created, err := c.admin.CreateTopics(c.t.Context(), 1, 1, nil, names...)
	c.must(err)
	c.must(created.Error())
	c.keepProducing("list-51")
	p.visit("/topics?find=list-")
	p.beginsWith("list-00")
	p.lacks("list-51")
	p.enter("Size")
	p.beginsWith("list-51")
	p.fits("topics")
	p.sortBy("Size")
	p.follow("Next")
	p.sees("51 to 52 of 52", "list-51")
	p.sortBy("In")
	p.beginsWith("list-51")
	p.sortsByEveryColumn()
}

func (p *tab) sortedGroups(c *cluster) {
	c.run("topic create grouped --partitions 1")
	c.produce("grouped", &kgo.Record{Value: []byte("x")})
	for i := range longList {
		offsets := kadm.Offsets{}
		offsets.AddOffset("grouped", 0, int64(i/(longList-1)), -1) // only the last group has no lag
		c.must(c.admin.CommitAllOffsets(c.t.Context(), fmt.Sprintf("group-%02d", i), offsets))
	}
	p.visit("/groups")
	p.sortBy("Record lag")
	p.sortBy("Record lag")
	p.beginsWith("group-51")
	p.fits("groups")
	p.sortsByEveryColumn()
}

func (p *tab) sortedQueues(c *cluster) {
	c.run("topic create source --partitions 1")
	for i := range longList {
		c.must(c.client.Subscription("source", fmt.Sprintf("work-%02d", i)).CreateAsQueue(c.t.Context(),
			client.SubscriptionQueueSpec{}))
	}
	c.run("queue create work-x --partitions 4")
	c.keepProducing("work-x")
	deliveries, err := c.channel("worker").Consume("work-x", "", true, false, false, false, nil)
	c.must(err)
	go func() {
		for range deliveries {
		}
	}()
	p.visit("/queues?find=work-")
	p.lacks("work-x")
	for _, column := range []string{"Consumers", "In", "Out"} {
		p.sortBy(column)
		p.beginsWith("work-x")
	}
	p.until("the row has a consumer and both rates",
		`/^work-x\t1\t[1-9][\d.]*\/s\t[1-9][\d.]*\/s/.test(document.querySelector("tbody tr").innerText)`)
	p.fits("queues")
	p.sortsByEveryColumn()
	p.visit("/queue?name=work-x")
	p.seesRow("Time to acknowledge", "30 s for SQS")
	p.sees("A line has a break where")
	p.fits("queue")
}

func (p *tab) sortedConnections(c *cluster) {
	for i := range longList {
		c.channel(fmt.Sprintf("till-%02d", i))
	}
	p.visit("/clients?find=till-")
	p.sees("52 connections")
	p.sortBy("Client")
	p.beginsWith("till-00")
	p.follow("Next")
	p.beginsWith("till-50")
	p.sortBy("Client")
	p.beginsWith("till-51")
	p.follow("Filter")
	p.beginsWith("till-51")
	p.fits("connections")
	p.sortsByEveryColumn()

	c.run("topic list") // its connection is closed, and stays listed
	p.visit("/clients?protocol=grpc")
	p.until("closed connections are counted apart", `(rows => rows.some((closed) => closed) &&
		new RegExp("^" + rows.filter((closed) => !closed).length + " connections?, and \\d+ recently closed")
			.test(document.querySelector(".facts").innerText)
	)([...document.querySelectorAll("tbody th")].map((th) => th.innerText.includes("closed")))`)
}

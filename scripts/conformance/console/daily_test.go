package browsertest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestDailyWork pages, sorts, reads charts and changes the routing.
func TestDailyWork(t *testing.T) {
	browser := chromium(t)
	c := start(t)
	p := open(t, browser, c.MetricsAddr(0))
	p.front()
	p.do("changing the window", chromedp.EmulateViewport(wideWindow, 860))
	for _, part := range []struct {
		name string
		do   func(*tab, *cluster)
	}{
		{"records", (*tab).recordPages}, {"routing", (*tab).routing}, {"topics", (*tab).sortedTopics},
		{"groups", (*tab).sortedGroups}, {"queues", (*tab).sortedQueues}, {"connections", (*tab).sortedConnections},
		{"charts", (*tab).chartReadout}, {"broker", (*tab).brokerPage},
	} {
		t.Run(part.name, func(t *testing.T) {
			p.t, c.t = t, t
			part.do(p, c)
		})
		p.t, c.t = t, t
	}
}

const wideWindow, narrowWindow = 1280, 390

// fits checks that the page is no wider than a narrow and a wide window, and takes a snapshot in each.
func (p *tab) fits(name string) {
	p.t.Helper()
	for _, width := range []int64{narrowWindow, wideWindow} {
		p.do("changing the window", chromedp.EmulateViewport(width, 860))
		// A script gets the event of the new size only with the next frame.
		ask[bool](p, `window.painted = false; !void requestAnimationFrame(() => { window.painted = true })`)
		p.until("the next frame", `window.painted`)
		p.snapshot(fmt.Sprint(name, "-", width))
		if got := ask[int64](p, `document.documentElement.scrollWidth`); got > width {
			p.t.Errorf("%s is %d pixels wide in a window of %d", name, got, width)
		}
		const overflows = `[...document.querySelectorAll(".broker")].some((c) => c.scrollWidth > c.clientWidth)`
		if ask[bool](p, overflows) {
			p.t.Errorf("%s: a broker's figures overflow their card in a window of %d pixels", name, width)
		}
	}
}

// enter follows a link with the keyboard.
func (p *tab) enter(text string) {
	p.t.Helper()
	p.tabTo(text)
	p.leave(func() { p.press(kb.Enter) })
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// channel opens an AMQP connection, which is closed with the running test.
func (c *cluster) channel(name string) *amqp.Channel {
	c.t.Helper()
	conn, err := amqp.DialConfig("amqp://guest:guest@"+c.AMQPAddrs()[0]+"/",
		amqp.Config{Properties: amqp.Table{"connection_name": name}})
	c.must(err)
	c.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	c.must(err)
	return ch
}

// keepProducing writes about ten records a second to a topic, until the running test ends.
func (c *cluster) keepProducing(topic string) {
	var wg sync.WaitGroup
	c.t.Cleanup(wg.Wait)
	ctx := c.t.Context()
	wg.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			c.kafka.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Topic: topic, Value: make([]byte, 1000)})
		}
	})
}

func (p *tab) recordPages(c *cluster) {
	c.run("topic create journal --partitions 3")
	var records []*kgo.Record
	began := time.Now().Add(-time.Minute)
	for i := range 120 {
		records = append(records, &kgo.Record{Topic: "journal", Partition: int32(i % 3), Key: fmt.Append(nil, "key-", i%7),
			Value: fmt.Append(nil, "entry-", i), Timestamp: began.Add(time.Duration(i) * time.Millisecond)})
	}
	c.must(c.kafka.ProduceSync(c.t.Context(), records...).FirstErr())
	shows := func(newest, oldest int) {
		p.t.Helper()
		var want []string
		for i := newest; i >= oldest; i-- {
			want = append(want, fmt.Sprint("entry-", i))
		}
		p.until(fmt.Sprintf("the records %d to %d", newest, oldest), fmt.Sprintf(
			`[...document.querySelectorAll(".records .value")].map((v) => v.innerText).join() == %q`,
			strings.Join(want, ",")))
	}
	p.visit("/records?topic=journal")
	shows(119, 70)
	p.sees("Partition@offset")
	p.until("each heading is above its column", `[...document.querySelector(".record-heads").children].every((head, i) =>
		head.offsetLeft == document.querySelector(".records summary").children[i].offsetLeft)`)
	p.lacks("Newer")
	p.enter("Older")
	shows(69, 20)
	p.fits("records")
	c.produce("journal", &kgo.Record{Value: []byte("entry-120")})
	p.follow("Older")
	shows(19, 0)
	p.lacks("Older")
	p.follow("Newer")
	shows(69, 20)
	p.follow("Newer", "Newer")
	shows(120, 120)
}

func (p *tab) chartReadout(c *cluster) {
	c.run("topic create charted --partitions 1")
	c.keepProducing("charted")
	p.visit("/topic?name=charted")
	p.seesChart("Produced")
	p.until("the chart has axes", `/KiB\/s[^]*KiB\/s\s+0/.test(document.querySelector(".y-axis").innerText)`)
	p.enter("15 min")
	p.sees("−15 min", "−7.5 min", "now")
	p.until("the range is marked", `document.querySelector(".chart-ranges [aria-current]").innerText == "15 min"`)
	reads := func(dot int) {
		p.t.Helper()
		p.until(fmt.Sprint("the readout has dot ", dot), fmt.Sprintf(`!readout.hidden && readout.innerText.startsWith(
			(document.querySelector(".plot").dataset.values.split("|")[%d] ?? "–") + " at ") && pointed.dot == %[1]d`, dot))
	}
	p.until("there are two dots", `document.querySelector(".plot").dataset.values.includes("|")`)
	ask[bool](p, `!void document.querySelector(".chart-ranges :last-child").focus()`)
	p.press(kb.Tab)
	reads(0)
	p.press(kb.ArrowLeft)
	reads(1)
	p.fits("topic")
	p.press(kb.Escape)
	p.until("the readout is gone", `readout.hidden`)
	p.do("pointing at the middle of the chart", chromedp.Click(`(//*[@class="plot"])[1]`))
	p.until("the readout is in the middle", `!readout.hidden && Math.abs(pointed.dot - 90) <= 1`)
	p.until("there was no value then", `readout.innerText.startsWith("– at ")`)
}

func (p *tab) brokerPage(*cluster) {
	p.visit("/")
	p.until("each broker has three bars", `document.querySelectorAll(".bar").length == 12`)
	p.until("each fill is as high as its track", `[...document.querySelectorAll(".bar")].every((bar) =>
		Math.abs(bar.firstChild.getBBox().height - bar.getBoundingClientRect().height) < 0.5)`)
	p.fits("cluster")
	p.enter("Broker 2")
	p.until("the CPU has a limit", `/\d+% of [\d.]+ cores?/.test(main.innerText)`)
	p.until("the memory has a limit", `/[\d.]+ [MG]iB \(\d+%\) of [\d.]+ [MGT]iB/.test(main.innerText)`)
	p.seesChart("Memory")
	p.fits("broker")
	p.follow("View connections")
	p.sees("--broker=2")
}

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

type cluster struct {
	*testing.T
	brokers *brokertest.Cluster
}

func (c cluster) dial(id api.BrokerID) *peer {
	return dial(c.T, c.brokers.Broker(id).Addr("stomp"), nil)
}

func (c cluster) at(id api.BrokerID, headers ...string) *peer { return c.dial(id).connect(headers...) }

func TestCluster(t *testing.T) {
	t.Parallel()
	brokers := brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.AutoBalanceLeaders = false // a change of leader may repeat a dead letter
	}})
	var wg sync.WaitGroup
	for name, test := range map[string]func(cluster){
		"headers": headers, "acknowledgements": acknowledgements, "dead letters": deadLetters, "order": order,
		"selectors": selectors, "groups": groups, "topics": topics, "durable": durable, "temporary": temporary,
		"transactions": transactions, "RabbitMQ": rabbitMQ, "refusals": refusals, "heartbeats": heartbeats,
		"WebSocket": webSocket, "version 1.0": version10, "pipelining": pipelining, "AMQP 0-9-1": amqpServer,
		"auto-delete": autoDelete, "queue arguments": queueArguments, "due at a full queue": dueAtFullQueue,
		"wildcard browser": wildcardBrowser, "send to a full queue": sendToFullQueue,
	} {
		wg.Go(func() { t.Run(name, func(t *testing.T) { test(cluster{t, brokers}) }) })
	}
	wg.Wait()
	otherProtocols(cluster{t, brokers})
	failover(cluster{t, brokers})
}

func headers(c cluster) {
	const set = `correlation-id:c|type:t|priority:7|persistent:true|reply-to:/topic/r|content-type:a/b|own:a\cb\n`
	c.at(1).send("/queue/headers", set+"|text", "content-length:2|\xff\xfe")
	p := c.at(2).subscribe("/queue/headers")
	p.check(p.next("body:text", "destination:/queue/headers", "content-length:", "receipt:"), strings.Split(set, "|")...)
	p.next("body:\xff\xfe", "content-length:2", "priority:4")
}

func acknowledgements(c cluster) {
	p := c.at(1).send("acks", "1", "2", "3", "4", "5").subscribe("acks|ack:client")
	p.do("ACK|id:"+p.gets("1", "2")["ack"]+"|").gets("3", "4", "5")
	p.do("DISCONNECT|")
	p = c.at(2).subscribe("acks|ack:client-individual")
	p.next("body:3", "redelivered:true")
	p.do("ACK|id:"+p.gets("4")["ack"]+"|", "UNSUBSCRIBE|id:s|")
	c.at(3).subscribe("acks|ack:client|activemq.prefetchSize:1").gets("3")
	p = c.at(1).subscribe("acks|ack:client")
	p.do("NACK|requeue:true|id:" + p.gets("5")["ack"] + "|").gets("5")
}

func deadLetters(c cluster) {
	dead := c.at(2).subscribe("/queue/ActiveMQ.DLQ")
	p := c.at(1).send("dying", "expires:1|transient", "expires:1|persistent:true|expired", "poison")
	id := p.subscribe("dying|ack:client").gets("poison")["ack"]
	dead.next("body:expired", "expires:0", "x-first-death-queue:dying")
	p.do("NACK|id:" + id + "|")
	dead.gets("poison")
}

func order(c cluster) {
	p := c.at(1).send("order", "priority:0|low", "usual", "priority:9|high").subscribe("order")
	p.gets("high", "usual", "low")
	began := time.Now()
	if p.send("order", "AMQ_SCHEDULED_DELAY:300|late").gets("late"); time.Since(began) < 299*time.Millisecond {
		c.Error("the delayed message came early")
	}
}

func selectors(c cluster) {
	for _, to := range []string{"/queue/numbers", "/topic/numbers", "/topic/numbers|durable:true|x-queue-name:n"} {
		c.at(1).subscribe(to+"|selector:n > 3 AND ok").send(to, "n:2|ok:true|low", "n:10|ok:true|high").gets("high")
	}
	c.at(1).send("colours", "colour:red|1", "colour:blue|2", "colour:red|3")
	p := c.at(2).subscribe("colours|browser:true|selector:colour = 'red'")
	p.check(p.gets("1", "3", ""), "browser:end")
	c.at(3).subscribe("colours|selector:colour = 'blue'").gets("2")
	c.at(1).subscribe("colours").gets("1", "3")
}

func groups(c cluster) {
	p := c.at(1).subscribe("groups").subscribe("groups|id:other")
	owner := p.send("groups", "JMSXGroupID:g|0").gets("0")["subscription"]
	for range 3 {
		p.send("groups", "JMSXGroupID:g|").next("subscription:"+owner, "JMSXGroupID:g")
	}
}

func topics(c cluster) {
	all, one := c.at(1).subscribe("/topic/news.>"), c.at(2).subscribe("/topic/news.*|selector:JMSType = 'x'")
	p := c.at(3).subscribe("/topic/news.a|activemq.noLocal:true")
	p.send("/topic/other", "0").send("/topic/news.a.b", "type:x|1").send("/topic/news.a", "2", "type:x|3")
	all.check(all.gets("1", "2", "3"), "destination:/topic/news.a")
	one.send("/topic/news.a", "4").gets("3")
	p.gets("4")

	const virtual = "/queue/Consumer.a.VirtualTopic.orders"
	c.at(1).subscribe(virtual).do("DISCONNECT|")
	c.at(2).send("/topic/VirtualTopic.orders", "kept").subscribe(virtual).gets("kept")
}

func durable(c cluster) {
	const named, deletion = "/topic/prices|activemq.subscriptionName:n", "UNSUBSCRIBE|id:s|activemq.subscriptionName:n|"
	p, sender := c.at(1, "client-id:shop").subscribe(named), c.at(2)
	c.dial(2).refused("CONNECT|client-id:shop|", "already connected")
	p.refused("SUBSCRIBE|id:2|destination:"+named+"|", "has a consumer")
	sender.send("/topic/prices", "kept")
	p = c.at(3, "client-id:shop").subscribe(named)
	p.gets("kept")
	p.do("UNSUBSCRIBE|id:s|").send("/topic/prices", "dropped with the old selector")
	p.subscribe(named+"|selector:TRUE").send("/topic/prices", "new").gets("new")
	p.do(deletion).refused(deletion, "no durable subscription")
}

func temporary(c cluster) {
	server := c.at(2).subscribe("requests")
	for _, own := range []string{"/temp-queue/a", "/temp-topic/a"} {
		p := c.at(1).subscribe(own).send("requests", "reply-to:"+own+"|ping")
		remote := server.gets("ping")["reply-to"]
		server.send(own, "the server's own").send(remote, "pong")
		p.next("body:pong", "destination:"+own)
		c.at(3).refused("SUBSCRIBE|id:s|destination:"+remote+"|", "another connection")
		p.do("DISCONNECT|")
		c.at(3).refused("SEND|destination:"+remote+"|", "does not exist")
	}
}

func transactions(c cluster) {
	const begin, commit = "BEGIN|transaction:t|", "COMMIT|transaction:t|"
	p := c.at(1).send("in", "1", "2", "3").subscribe("in|ack:client|activemq.prefetchSize:1")
	ack := func(body string) string { return "ACK|transaction:t|id:" + p.gets(body)["ack"] + "|" }
	p.do(begin, ack("1")).send("out", "transaction:t|aborted")
	both := ack("2")
	p.do("ABORT|transaction:t|", begin, both).send("out", "transaction:t|committed", "plain").do(commit)
	p.do(begin, ack("3")).send("out", "transaction:t|unfinished").do("DISCONNECT|")
	c.at(2).do(begin).send("out", "transaction:t|half").send("/amq/queue/missing", "transaction:t|").
		refused(commit, "rolled back")
	c.at(2).subscribe("in").gets("3")
	c.at(3).send("out", "last").subscribe("out").gets("plain", "committed", "last")
}

func rabbitMQ(c cluster) {
	p := c.at(1).subscribe("/exchange/amq.direct/key|ack:client").send("/exchange/amq.direct/key", "1")
	p.do("NACK|id:" + p.next("destination:/exchange/amq.direct/key")["ack"] + "|").gets("1")
	c.at(2).send("existing", "1").send("/amq/queue/existing", "2").subscribe("/amq/queue/existing").gets("1", "2")
	const shared = "/topic/shared.#|durable:true|ack:client|prefetch-count:1"
	c.at(1).subscribe(shared).send("/topic/shared.a", "1", "2").gets("1")
	c.at(2).subscribe(shared).gets("2")
}

// amqpServer has a RabbitMQ client declare a JMS queue, and answer a request in it.
func amqpServer(c cluster) {
	p := c.at(1).subscribe("/temp-queue/r").send("rpc", "reply-to:/temp-queue/r|correlation-id:7|ping")
	conn, err := amqp091.Dial(c.brokers.AMQPURL(2))
	must(c.T, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(c.T, err)
	_, err = ch.QueueDeclare("rpc", true, false, false, false, nil)
	must(c.T, err)
	requests, err := ch.Consume("rpc", "", true, false, false, false, nil)
	must(c.T, err)
	d := <-requests
	must(c.T, ch.Publish("", d.ReplyTo, false, false, amqp091.Publishing{Body: d.Body, CorrelationId: d.CorrelationId}))
	p.next("body:ping", "correlation-id:7")
}

func refusals(c cluster) {
	c.dial(1).refused("SEND|destination:q|", "expected CONNECT")
	c.dial(1).refused("CONNECT|accept-version:2.0|", "supported versions")
	for frame, reason := range map[string]string{
		"NONSENSE|":                      "unexpected command",
		"SEND|":                          "destination is missing",
		"SEND|destination:q|priority:x|": "priority",
		"SEND|destination:q|content-length:99999999|":        "content-length",
		"SEND|destination:q|AMQ_SCHEDULED_CRON:* * * * *|":   "not supported",
		"SEND|destination:/exchange/missing/key|":            "no exchange",
		"SEND|destination:" + strings.Repeat("q", 256) + "|": "255 bytes",
		"COMMIT|transaction:t|":                              "no transaction",
		"SUBSCRIBE|id:s|destination:q|selector:a =|":         "selector",
	} {
		c.at(1).refused(frame, reason)
	}
	// Only the refusal of a message without a receipt closes the connection.
	p := c.at(1)
	p.check(p.ask("SEND|destination:/amq/queue/missing|"), "command:ERROR")
	p.do("BEGIN|transaction:t|").write("SEND|destination:/amq/queue/missing|")
	rest, err := io.ReadAll(p.conn.In)
	if err != nil || !bytes.Contains(rest, []byte("does not exist")) {
		c.Errorf("a send without a receipt got %q, %v", rest, err)
	}
}

func heartbeats(c cluster) {
	rest, err := io.ReadAll(c.at(1, "heart-beat:400,100").conn.In)
	if err != nil || !bytes.HasPrefix(rest, []byte("\n\n")) || !bytes.Contains(rest, []byte("no frame or heartbeat")) {
		c.Errorf("a silent client got %q, %v", rest, err)
	}
}

func webSocket(c cluster) {
	dialer := ws.Dialer{Protocols: []string{"v12.stomp"}}
	conn, _, _, err := dialer.Dial(c.Context(), "ws://"+c.brokers.Broker(1).Addr("stomp")+"/ws")
	must(c.T, err)
	defer conn.Close()
	c.at(2).send("web", "hello")
	for _, step := range [][2]string{{"CONNECT", "CONNECTED\n"}, {"SUBSCRIBE\ndestination:web", "\n\nhello\x00"}} {
		must(c.T, wsutil.WriteClientText(conn, []byte(step[0]+"\n\n\x00")))
		if got, err := wsutil.ReadServerText(conn); !strings.Contains(string(got), step[1]) {
			c.Fatalf("got %q, %v", got, err)
		}
	}
}

func version10(c cluster) {
	p := c.at(1, "accept-version:1.0").send("old", `path:c:\x|1`, "2").do("SUBSCRIBE|destination: old|ack:client|")
	p.do("ACK|message-id:"+p.next(`path:c:\x`)["message-id"]+"|", "UNSUBSCRIBE|destination:old|")
	c.at(2).subscribe("old").gets("2")
}

// pipelining exceeds the prefetch limit and the consumer's window.
func pipelining(c cluster) {
	const n = 2000
	p, padding := c.at(1), strings.Repeat("x", 3000)
	for i := range n {
		p.write(fmt.Sprintf("SEND|destination:many|receipt:%d|n:%[1]d|%s", i, padding))
	}
	for i := range n {
		p.check(p.read(), fmt.Sprint("receipt-id:", i))
	}
	for _, from := range []string{"many|browser:true", "many"} {
		p = c.at(2).subscribe(from)
		for i := range n {
			p.next(fmt.Sprint("n:", i))
		}
	}
}

func otherProtocols(c cluster) {
	c.brokers.CreateTopic("native", 1, 3, "queue", "true")
	c.brokers.Produce("native", 0, "record")
	c.at(1).send("native", "colour:red|message").subscribe("native").gets("record", "message")
	if r := c.brokers.ReadAll("native", 0)[1]; string(r.Value) != "message" || string(r.Headers[0].Value) != "red" {
		c.Errorf("the record is %v", r)
	}
}

// failover ends the broker that leads a queue and has the connection of its consumer.
func failover(c cluster) {
	c.at(1).send("failover", "1")
	lost := c.brokers.Leader("failover", 0)
	sender := c.at(lost%3 + 1)
	c.at(lost, "client-id:roaming").subscribe("failover|ack:client").gets("1")
	c.at(lost).subscribe("/topic/survives")
	subscriber := c.at(lost%3 + 1).subscribe("/topic/survives")
	transacted := c.at(lost%3+1).do("BEGIN|transaction:t|").send("/topic/survives", "transaction:t|committed")
	c.brokers.Crash(lost)
	sender.send("/topic/survives", "plain")
	transacted.do("COMMIT|transaction:t|")
	subscriber.gets("plain", "committed")
	sender.send("failover", "2")
	p := c.at(lost%3+1, "client-id:roaming").subscribe("failover")
	if got := p.next()["body"] + p.next()["body"]; got != "12" && got != "21" {
		c.Errorf("got the messages %s", got)
	}
}

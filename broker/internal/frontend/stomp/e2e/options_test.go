package e2e

import "fmt"

func (c cluster) awaitDeleted(queue string) {
	c.brokers.Eventually("the deletion of "+queue, func() error {
		if r := c.at(3).ask("SEND|destination:/amq/queue/" + queue + "|"); r["command"] != "ERROR" {
			return fmt.Errorf("got %q", r)
		}
		return nil
	})
}

// Spring's broker relay subscribes to such a queue for each browser tab.
func autoDelete(c cluster) {
	for i, test := range []struct {
		headers, end string
		stored       bool
	}{
		{"auto-delete:true", "UNSUBSCRIBE|id:s|", false},
		{"auto-delete:true|durable:false", "DISCONNECT|", false},
		{"auto-delete:true|durable:true", "DISCONNECT|", true},
		{"exclusive:true", "DISCONNECT|", false},
		{"x-expires:2000", "DISCONNECT|", true},
	} {
		queue := fmt.Sprint("replies-user", i)
		tab := c.at(1).subscribe("/queue/" + queue + "|" + test.headers)
		c.at(2).send("/queue/"+queue, "hello")
		tab.gets("hello")
		if _, err := c.brokers.Broker(1).DescribeTopic(c.Context(), queue); (err == nil) != test.stored {
			c.Errorf("%s: describing the queue's topic: %v", test.headers, err)
		}
		tab.do(test.end)
		c.awaitDeleted(queue)
	}
	c.at(1).send("lasting", "kept").subscribe("lasting|ack:client|auto-delete:true").do("DISCONNECT|")
	c.at(2).subscribe("lasting").gets("kept")
}

func queueArguments(c cluster) {
	const short = "short|x-max-length:1|x-dead-letter-exchange:amq.topic|x-dead-letter-routing-key:dropped"
	p := c.at(1).subscribe("/topic/dropped")
	p.send(short, "1", "2").gets("1")
	c.at(2).subscribe("short").gets("2")
	p.send("short", "x-expires:soon|only a property")
	for _, to := range []string{"/topic/t", "/topic/t|durable:true", "/exchange/amq.fanout", "Consumer.a.VirtualTopic.t"} {
		c.at(1).refused("SUBSCRIBE|id:s|x-max-length:0|x-overflow:reject-publish|destination:"+to+"|", "drop-head")
	}
	p.refused("SUBSCRIBE|id:t|destination:invalid|x-expires:soon|", "x-expires")
}

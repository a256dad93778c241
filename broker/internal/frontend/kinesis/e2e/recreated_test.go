package e2e

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest"
)

func TestPositionsOfAnEarlierTopicAreRefused(t *testing.T) {
	t.Parallel()
	cluster := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withKinesis})
	c := newCaller(t, nil, "http://"+cluster.Broker(1).Addr("kinesis"))
	for name, create := range map[string]func(){
		"stream": func() { c.create("stream", 1) },
		"topic":  func() { cluster.CreateTopic("topic", 1, 1) },
	} {
		stream := `"StreamName":"` + name + `"`
		create()
		earlier, iterator := c.put(stream, "a"), c.iterator(stream, `"LATEST"`)
		c.want("DeleteStream", stream)
		create()
		if later := c.put(stream, "b"); later <= earlier {
			t.Errorf("the new %s begins at %s, after %s in the earlier one", name, later, earlier)
		}
		c.want("GetRecords", iterator, "ResourceNotFound")
		c.iterator(stream, `"AFTER_SEQUENCE_NUMBER","StartingSequenceNumber":"`+earlier+`"`, "InvalidArgument")
	}
}

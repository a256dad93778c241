package browsertest

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// keysAndSeconds has one record for each second, in the partition that librdkafka would choose.
func (p *tab) keysAndSeconds(c *cluster) {
	c.run("topic create customers --partitions 3 --set retention.ms=-1")
	partitionOf := func(key string) int32 { return int32(crc32.ChecksumIEEE([]byte(key)) % 3) }
	for i := range int64(10) {
		key := fmt.Sprint("user", i)
		c.produce("customers",
			&kgo.Record{Key: []byte(key), Partition: partitionOf(key), Timestamp: time.Unix(1769871840+i, 0)})
	}
	p.previewAction("publish-topic", "Topic", "customers", "Key", "user1")
	p.sees("the hash of librdkafka", fmt.Sprint("choose partition ", partitionOf("user1")))
	p.preview("Partition", fmt.Sprint(partitionOf("user1")))
	p.lacks("librdkafka")

	p.visit("/records?topic=customers&from=time&at=1769871845")
	p.sees("read as Unix seconds", "user5")
	p.lacks("user4")

	c.run("consume customers --group crm --until end")
	p.visit("/do?action=reset-offsets")
	p.choose("Reset to", "a time")
	p.preview("Group", "crm", "Time, offset or number", "1769871845")
	p.sees("read as Unix seconds, which is 2026-01-31T15:04:05Z")
}

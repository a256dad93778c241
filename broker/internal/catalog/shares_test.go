package catalog

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

type note struct{ Text string }

var notes = Register(Kind[note]{Name: "test.note", Scope: TopicScope, Since: feature.Catalog, BytesMax: 1 << 20})

func write(c *Catalog, topic string, w api.ObjectWrite) error {
	writes := Writes([]api.ObjectWrite{w})
	err := c.CheckTopic(feature.Catalog, topic, writes)
	if err == nil {
		*c, err = c.Apply(Topic(topic), 1, writes)
	}
	return err
}

func TestOneTenantCannotFillTheCatalog(t *testing.T) {
	var c Catalog
	large := notes.Put("", note{strings.Repeat("x", 500<<10)})
	fill := func(topicOf func(i int) string) (err error) {
		for i := 0; err == nil; i++ {
			large.Name = fmt.Sprint(i)
			err = write(&c, topicOf(i), large)
		}
		return err
	}
	if err := fill(func(int) string { return "one" }); c.bytes > topicBytesMax || !errors.Is(err, ErrShare) {
		t.Errorf("one topic has %d bytes: %v", c.bytes, err)
	}
	if err := fill(func(i int) string { return fmt.Sprint(i) }); !strings.Contains(err.Error(), "its share") {
		t.Error(err)
	}
	if u := c.Usage(); u.Used < u.Limit/2 || u.Used > u.Limit/4*3 {
		t.Errorf("the usage is %+v", u)
	}
	if err := write(&c, tenancy.NewKey("other").Qualify("t"), large); err != nil {
		t.Error(err)
	}
	if err := write(&c, "one", notes.Delete("0")); err != nil {
		t.Error(err)
	}
}

func TestWorstShapes(t *testing.T) {
	for _, perTopic := range []int{1, 33} {
		pooltest.CheckCharge(t, func() (any, int64) {
			var c Catalog
			for i := range 2000 {
				if err := write(&c, fmt.Sprint(i/perTopic), notes.Put(fmt.Sprint(i), note{})); err != nil {
					t.Fatal(err)
				}
			}
			return c, int64(c.bytes)
		})
	}
}

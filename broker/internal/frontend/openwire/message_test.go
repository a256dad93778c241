package openwire

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func TestContentTypeOfOtherProtocols(t *testing.T) {
	for foreign, want := range map[bool]mq.Table{false: {"a": "1"}, true: {"a": "1", "content-type": "a/b"}} {
		m := &jms.Message{Foreign: foreign, ContentType: "a/b", Properties: mq.Table{"a": "1"}}
		if got := wireProperties(m); !reflect.DeepEqual(got, want) || len(m.Properties) != 1 {
			t.Errorf("%+v has the properties %v", m, got)
		}
	}
}

package openwire

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func TestContentTypeOfOtherProtocols(t *testing.T) {
	for contentType, want := range map[string]mq.Table{
		"": {"a": "1"}, "application/octet-stream": {"a": "1"}, "a/b": {"a": "1", "content-type": "a/b"},
	} {
		m := &jms.Message{ContentType: contentType, Properties: mq.Table{"a": "1"}}
		if got := wireProperties(m); !reflect.DeepEqual(got, want) || len(m.Properties) != 1 {
			t.Errorf("%+v has the properties %v", m, got)
		}
	}
}

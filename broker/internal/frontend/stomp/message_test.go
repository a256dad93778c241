package stomp

import (
	"bufio"
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/anyrecord"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestAnyRecordCanBeSentAgain(t *testing.T) {
	anyrecord.Each(t, 300, func(r *record.Record) {
		m := &jms.Message{Foreign: true, Properties: mq.FromRecord(mq.Name{}, r).Headers}
		for _, v := range []version{v10, v11, v12} {
			e := v.begin(nil, "SEND")
			e.properties(m)
			f, err := decode(v, string(e.end("")))
			if err != nil {
				t.Fatal(v, err)
			}
			if _, err := toMessage(f, 0); err != nil {
				t.Error(v, err)
			}
		}
	})
}

func TestErrorThatQuotesALongHeaderCanBeRead(t *testing.T) {
	c := conn{version: v12}
	answer := c.errorFrame(invalidf("no %s", strings.Repeat("温:", headBytesMax/4)), "1")
	d := decoder{in: bufio.NewReader(bytes.NewReader(answer)), version: v12, maxBody: headBytesMax,
		hold: func(int) error { return nil }}
	f, err := d.next()
	if err != nil {
		t.Fatal(err)
	}
	if text := f.headers["message"]; !strings.HasPrefix(text, "no 温:") || !utf8.ValidString(text) {
		t.Errorf("the message is %q", text)
	}
}

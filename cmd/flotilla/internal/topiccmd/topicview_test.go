package topiccmd

import (
	"strings"
	"testing"
)

func TestTopicOnATerminal(t *testing.T) {
	var out strings.Builder
	writeTopicBriefly(&out, &TopicJSON{Topic: "orders", Partitions: []partitionJSON{{}},
		Settings: []settingJSON{{Key: "flush", Value: "quorum", Default: true}, {Key: "retention.ms", Value: "5"}}})
	for text, want := range map[string]bool{
		"flush": false, "retention.ms": true, "PARTITION": true, "1 default setting not shown": true,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("want %q shown: %v, in:\n%s", text, want, &out)
		}
	}
}

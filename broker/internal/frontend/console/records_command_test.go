package console

import "testing"

func TestSearchIsShownAsAConsumeCommand(t *testing.T) {
	for want, v := range map[string]*recordsView{
		"--from last:50 --until end":                     {From: "newest"},
		"--filter 'key:a b' --from earliest --until end": {From: "newest", Find: "key:a b"},
		"--filter .n=1 --from latest":                    {From: "newest", Find: ".n=1", Live: true},
		"--filter ada --from offset:7 --until end":       {From: "offset", At: "7", Find: "ada"},
	} {
		v.Topic = "orders"
		if got := consumeCommand(v); got != "flotilla consume orders "+want {
			t.Errorf("%+v: %s", v, got)
		}
	}
}

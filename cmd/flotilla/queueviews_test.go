package main

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

func TestQueueViews(t *testing.T) {
	d := startDev(t, t.TempDir())
	defer d.stop(t)
	in := &inputTest{t, d.grpc}
	in.topic("a_-3ab", "queue=true")
	in.topic("vhost.shop.jobs", "queue=true", "subscriptions.only=audit")
	in.topic("pulsar.public.shop.carts")
	t.Setenv(cli.EnvName("queue.send.on-error"), "skip") // a default, which messages in the arguments do not use
	const resume, carts = "flotilla topic resume-reader a:b a:b", "persistent://public/shop/carts"
	for _, step := range []struct {
		code        int
		args, shows string
	}{
		{cli.ExitOK, "queue subscribe a:b billing", "billing of a:b"},
		{cli.ExitOK, "queue send a:b one", "to a:b"},
		{cli.ExitUsage, "queue send a:b one --csv", "--csv applies to a file"},
		{cli.ExitOK, "group reset-offsets g --topics a:b --to earliest --execute", "a:b 0"},
		{cli.ExitOK, "acl add --principal User:eve --operation read --topic a:b --deny --prefixed", "write a_-3ab"},
		{cli.ExitOK, "acl add --principal User:bob --operation read --topic a:b", "read topic a:b"},
		{cli.ExitOK, "acl list --principal User:bob", "read topic a:b"},
		{cli.ExitOK, "acl list --principal User:bob -o json", `"name":"a_-3ab"`},
		{cli.ExitOK, "acl list --principal User:eve --deny", "topic a:b... (matches nothing)"},
		{cli.ExitOK, "acl explain read --topic a:b", "read topic a:b: allowed"},
		{cli.ExitOK, "acl delete --principal User:bob --topic a:b -o json", `"a_-3ab"`},
		{cli.ExitOK, "queue create mails --partitions 1 --set queue.dead.letter.topic=a:b", "dead letters go to a:b"},
		{cli.ExitOK, "topic describe mails", "queue.dead.letter.topic a:b"},
		{cli.ExitOK, "topic describe mails -o json", `"value":"a_-3ab"`},
		{cli.ExitOK, "queue describe mails", "queue.dead.letter.topic a:b"},
		{cli.ExitOK, "queue describe mails -o json", `"queue.dead.letter.topic":"a_-3ab"`},
		{cli.ExitOK, "topic alter mails --unset queue.dead.letter.topic", "queue.dead.letter.topic: a:b -> none"},
		{cli.ExitOK, "group describe g", "a:b 0"},
		{cli.ExitOK, "cluster elect-leaders a:b/0", ""},
		{cli.ExitNotFound, "mqtt delete-retained lamps/1 --yes", `the MQTT topic "lamps/1"`},
		{cli.ExitOK, "trace a:b 0@0", "billing subscription ready"},
		{cli.ExitOK, "topic readers a:b", "billing subscription any 1"},
		{cli.ExitOK, "queue receive a:b --subscription billing --count 1", "one"},
		{cli.ExitOK, "queue subscribe a:b billing", ""},
		{cli.ExitOK, "queue subscriptions a:b", "billing 0 0 0 0 - no"},
		{cli.ExitOK, "topic pause-reader a:b a:b", "paused the queue a:b"},
		{cli.ExitOK, "cluster status", "notice: The queue a:b gets no messages."},
		{cli.ExitOK, "queue list", resume},
		{cli.ExitOK, "queue list -o json", `"queue":"a_-3ab","name":"a:b","ready":1,"locked":0`},
		{cli.ExitOK, "queue stats a:b", resume},
		{cli.ExitOK, "queue describe a:b", resume},
		{cli.ExitOK, "topic readers a:b", resume},
		{cli.ExitOK, "topic find-readers a:b", resume},
		{cli.ExitOK, "trace a:b 0@0 --reader a:b", resume},
		{cli.ExitOK, strings.TrimPrefix(resume, "flotilla "), "resumed"},
		{cli.ExitNotFound, "queue stats jobs", "did you mean jobs@vhost:shop?"},
		{cli.ExitOK, "queue send jobs@vhost:shop one", ""},
		{cli.ExitOK, "trace jobs@vhost:shop 0@0", "audit subscription ready"},
		{cli.ExitOK, "queue subscribe " + carts + " tills --as-queue", ""},
		{cli.ExitOK, "topic pause-reader " + carts + " tills", ""},
		{cli.ExitOK, "queue stats tills", "paused"},
		{cli.ExitOK, "queue describe tills", "a subscription of topic " + carts},
		{cli.ExitNotFound, "queue send tills one", ""},
		{cli.ExitOK, "queue delete tills --yes", "deleted queue tills"},
		{cli.ExitUsage, "queue delete " + carts + " --yes", "is not a queue"},
		{cli.ExitOK, "topic list", carts},
		{cli.ExitUsage, "queue delete a:b", "--yes"},
		{cli.ExitOK, "queue delete a:b --yes", "deleted queue a:b"},
		{cli.ExitNotFound, "queue describe a:b", ""},
	} {
		got := in.cli("", strings.Fields(step.args)...)
		text := strings.Join(strings.Fields(got.stdout+" "+got.stderr), " ")
		if got.code != step.code || !strings.Contains(text, step.shows) {
			t.Errorf("%s: %+v; want code %d and %q", step.args, got, step.code, step.shows)
		}
	}
}

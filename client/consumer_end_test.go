package client_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func wantUntilEOF(t *testing.T, k *client.Consumer, want string) {
	t.Helper()
	var got []string
	for {
		rs, err := k.Poll(testContext(t))
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatalf("after %v: %v", got, err)
		}
		got = append(got, valuesOf(rs)...)
	}
	if strings.Join(got, " ") != want {
		t.Errorf("read %v, want %s", got, want)
	}
}

func TestStopAt(t *testing.T) {
	after := func(ms int64) client.Position { return client.AtTime(time.UnixMilli(recordtest.Timestamp + ms)) }
	for name, x := range map[string]struct {
		from, end client.Position
		want      string
	}{
		"end":                 {client.AtOffset(18), client.Latest(), "18 19"},
		"within a batch":      {client.AtOffset(9), client.AtOffset(12), "9 10 11"},
		"time":                {after(3), after(5), "3 4"},
		"later time":          {after(19), after(99), "19"},
		"later offset":        {client.AtOffset(19), client.AtOffset(21), "19 0"},
		"start after the end": {after(7), client.AtOffset(2), ""},
		"empty":               {client.Earliest(), client.Earliest(), ""},
	} {
		run(t, name, func(t *testing.T) {
			f, c := connect(t, 2, 1)
			fill(f, 0, 2, 10)
			k := newConsumer(t, c)
			if err := errors.Join(k.Assign(at(0, x.from)), k.StopAt(testContext(t), x.end)); err != nil {
				t.Fatal(err)
			}
			fill(f, 0, 1, 10)
			wantUntilEOF(t, k, x.want)
			if err := k.Seek(client.TopicPartition{Topic: "t"}, x.from); err != nil {
				t.Fatal(err)
			}
			wantUntilEOF(t, k, x.want)
		})
	}
	run(t, "a later end continues", func(t *testing.T) {
		f, c := connect(t, 2, 2)
		fill(f, 0, 1, 4)
		k, ctx := newConsumer(t, c), testContext(t)
		if err := k.StopAt(ctx, client.Latest()); !errors.Is(err, client.ErrNotAssigned) {
			t.Errorf("without partitions: %v", err)
		}
		if err := errors.Join(k.AssignTopic(ctx, "t", client.Earliest()), k.StopAt(ctx, after(2))); err != nil {
			t.Fatal(err)
		}
		wantUntilEOF(t, k, "0 1")
		if err := k.StopAt(ctx, client.Latest()); err != nil {
			t.Fatal(err)
		}
		wantUntilEOF(t, k, "2 3")
	})
}

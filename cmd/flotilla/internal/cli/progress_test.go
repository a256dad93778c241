package cli

import (
	"strings"
	"testing"
	"time"
)

func TestProgressLineFitsEveryWidth(t *testing.T) {
	l := progressLine{Step: Step{Label: "moving 注文\x1b", Noun: "message", Done: 250, Total: 1000},
		elapsed: 10 * time.Second, gained: 200}
	for width := range 130 {
		got := l.fit(width)
		if columnsOf(got) > width || strings.Contains(got, "\x1b") || width >= 3 && !strings.Contains(got, "25%") {
			t.Errorf("%d columns: %q", width, got)
		}
	}
	if got := l.fit(120); !strings.HasSuffix(got, " ]  25%  250 of 1000 messages  38s left  20/s") {
		t.Errorf("a wide terminal: %q", got)
	}
}

func TestProgressOutput(t *testing.T) {
	show := func(output string, terminal bool) string {
		var out strings.Builder
		p := (&App{Stderr: &out, Output: output}).NewProgress()
		now := p.drawn
		p.now = func() time.Time { return now }
		if terminal {
			p.columns = func() int { return 16 }
		}
		for _, done := range []int64{0, 1100, 512, 2048} {
			now = now.Add(plainLineEvery / 3)
			p.Set(Step{Label: "uploading", Done: done, Total: 4096})
		}
		p.Stop()
		now = now.Add(plainLineEvery)
		p.Set(Step{Label: "late"})
		return out.String()
	}
	if got := show(OutputJSON, true) + show(OutputJSON, false); got != "" {
		t.Errorf("JSON: %q", got)
	}
	if got := show(OutputText, false); got != "uploading: 26%, 1.1 KiB of 4.0 KiB, 55s left, 55 B/s\n" {
		t.Errorf("a pipe: %q", got)
	}
	want := []string{"", "uploading  0%", "uploading  26%", "uploading  26%", "uploading  50%", ""}
	if got := show(OutputText, true); got != strings.Join(want, clearLine) {
		t.Errorf("a terminal: %q", got)
	}
}

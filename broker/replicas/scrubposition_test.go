package replicas

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func TestRestartsDoNotPutTheScrubOff(t *testing.T) {
	now := time.Now()
	for ago, want := range map[time.Duration]time.Duration{
		0: time.Hour, 40 * time.Minute: 20 * time.Minute, 48 * time.Hour: time.Minute,
	} {
		if got := (scrubPosition{Since: now.Add(-ago)}).pause(time.Hour, now); got != want {
			t.Errorf("%v after the last pass the pause is %v, want %v", ago, got, want)
		}
	}
}

func TestUnusableScrubPositionStartsOver(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "scrub.json"), time.Now()
	for _, text := range []string{"", `{"group":7,`, `{"group":7,"index":-1}`, `{"since":"2999-01-01T00:00:00Z"}`} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, _ := readScrubPosition(vfs.OS(), path, now); got != (scrubPosition{Since: now}) {
			t.Errorf("%q gives %+v", text, got)
		}
	}
}

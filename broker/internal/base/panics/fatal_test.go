package panics_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func panicInJournal() {
	broken := struct{ vfs.FS }{} // each method panics
	_, _ = journal.Open(journal.Options{FS: broken, JournalFS: broken, Root: "p", Path: "j", Bytes: 1 << 20})
}

// Each case runs in a child process, below a Reporter and below a plain recover like that of net/http.
func TestFatalPanicsEndTheProcess(t *testing.T) {
	const env, shared = "FLOTILLA_TEST_PANIC", "may have left shared state inconsistent"
	cases := map[string]struct {
		run  func()
		want string
	}{
		"journal":   {panicInJournal, shared},
		"metadata":  {func() { (*metadata.State)(nil).Find(api.TopicPartition{}) }, shared},
		"sequencer": {func() { _ = new(partition.Replica).Close(t.Context()) }, shared},
		"journal on a child goroutine": {func() {
			var wg panics.WaitGroup
			wg.Go(panicInJournal)
			wg.Wait()
		}, shared},
		"journal, replaced by a second panic": {func() { defer explode(); panicInJournal() }, shared},

		"not injected": {func() { panic("a bug") }, "a bug [fatal: recovered panic that no test has injected]"},
	}
	if c, ok := cases[os.Getenv(env)]; ok {
		defer func() { _ = recover() }()
		_ = panics.NewReporter(hclog.NewNullLogger(), func(string) {}, nil).Run(panics.Kafka, "Produce", c.run)
		return
	}
	for name, c := range cases {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), env+"="+name)
		out, err := child.CombinedOutput()
		if child.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), c.want) {
			t.Errorf("%s: %v, want exit status 2 and %q:\n%s", name, err, c.want, out)
		}
	}
}

package clustercmd

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

func TestBackupListShowsOnlyRealProblems(t *testing.T) {
	for want, backup := range map[string]client.Backup{
		"-":          {},
		"incomplete": {Gaps: "orders-0 from 5 to 9"},
		"unreadable": {Gaps: "orders-0 from 5 to 9", Problem: "unreadable"},
	} {
		var out strings.Builder
		writeBackups(&out, []BackupJSON{backupToJSON(backup)})
		row := strings.Fields(strings.Split(out.String(), "\n")[1])
		if got := row[len(row)-1]; got != want {
			t.Errorf("the problem of %+v is %q, want %q", backup, got, want)
		}
	}
}

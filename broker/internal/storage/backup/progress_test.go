package backup

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

func TestOnlyRunningWorkIsReported(t *testing.T) {
	var e Engine
	verification, stopVerification := e.track(storage.KindVerify, "b", "")
	verification.begin(phaseVerifying, 100)
	verification.add(40, 0)
	of := backupPartition{Backup: "b", Partition: 3}
	replica, stopDownload := e.trackDownload(of)
	replica.add(7, 0)
	want := reply{
		Running: []storage.Progress{
			{Kind: storage.KindVerify, Backup: "b", Phase: phaseVerifying, DoneBytes: 40, TotalBytes: 100},
		},
		Downloads: []download{{of, 7}},
	}
	if got := e.ownProgress(); !reflect.DeepEqual(got, want) {
		t.Errorf("while they run: %+v", got)
	}
	stopVerification()
	stopDownload()
	if got := e.ownProgress(); !reflect.DeepEqual(got, reply{}) {
		t.Errorf("afterwards: %+v", got)
	}
}

package topology

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestEachAccountLeavesRoomForTheNext(t *testing.T) {
	var log strings.Builder
	f := newFixture(t)
	f.accounts = newAccounts(512<<20, pool.NewWarning(hclog.New(&hclog.LoggerOptions{Output: &log}), statePool))
	holders := []mq.Holder{{User: "ada"}, {User: "ada"}, {User: "bob"}, {User: "cy"}, {Tenant: "acme.abcdefghamcs"}}
	for i, want := range []string{"connection", "user", "tenant", "", "connection"} {
		h := holders[i]
		h.Connection.Serial = uint64(i + 1)
		f.accounts.add(h)
		before := f.accounts.usage().Used
		var err error
		for err == nil {
			err = f.Reserve(h.Connection, 4<<10)
		}
		gotRoom := f.accounts.usage().Used > before
		if mq.RefusalOf(err) != mq.Full || !strings.Contains(err.Error(), want) || want != "" && !gotRoom {
			t.Errorf("%+v got room: %t, and then %v", h, gotRoom, err)
		}
	}
	for i := range holders {
		f.accounts.remove(mq.Owner{Serial: uint64(i + 1)})
		f.Unreserve(mq.Owner{Serial: uint64(i + 1)}, 4<<10) // a consumer can outlast its connection
	}
	if used := f.accounts.usage().Used; used != 0 || !strings.Contains(log.String(), statePool) {
		t.Errorf("%d bytes remain, and the log has %q", used, log.String())
	}
}

package replicas

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
)

func TestOnlyAnUnansweredListingIsRepeatedSoon(t *testing.T) {
	for err, want := range map[error]time.Duration{
		notListed(context.DeadlineExceeded):                    listAgain,
		notListed(errNoSource):                                 reopenMax,
		fmt.Errorf("%w: %s", errCopyAgain, raftlog.ErrNoSpace): reopenMax,
		raftlog.ErrNoSpace:                                     reopenMax,
	} {
		if got := pauseAfter(err, reopenMax); got != want {
			t.Errorf("%v: the pause is %v, want %v", err, got, want)
		}
	}
}

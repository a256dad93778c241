package backup

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// methodStep is JSON, since its messages hold parts of a manifest.
const methodStep peers.JSON[request, reply] = peercall.BackupStep

var methodHoldsLock = calls.Method[string, bool]{Number: peercall.BackupHoldsLock, Request: calls.String[string],
	Response: calls.Bool}

// step is a part of an attempt at a backup. See cut.go.
type step string

const (
	stepPin         step = "pin"
	stepHold        step = "hold"
	stepCutData     step = "cut data"
	stepCutServices step = "cut services"
	stepConfirm     step = "confirm"
	stepUpload      step = "upload"
	stepPoll        step = "poll"
	stepEnd         step = "end"
	// stepPutPage precedes stepUpload, and stepGetPage follows the last stepPoll. Both need feature.BackupPages.
	stepPutPage step = "put page"
	stepGetPage step = "get page"
	// stepProgress belongs to no attempt. See progress.go.
	stepProgress step = "progress"
)

type request struct {
	Attempt string
	Step    step
	Groups  []transport.GroupID // stepPin: the partitions that the broker leads
	Known   logs                // stepUpload: what the store has of them
	// Paged is set in stepUpload if lists travel in pages. Places then locates those of Known in the pages sent before.
	Paged     bool   `json:",omitempty"`
	Places    places `json:",omitempty"`
	Offset    int64  `json:",omitempty"` // stepPutPage, stepGetPage
	Page      []byte `json:",omitempty"` // stepPutPage
	PageBytes int    `json:",omitempty"` // stepGetPage
}

type reply struct {
	Committing map[int64]uint64 // stepCutServices
	Upload     *uploadResult    // stepPoll, once the upload has ended
	// DoneBytes and TotalBytes answer stepPoll. Brokers of feature level 9 neither send nor read them.
	DoneBytes  int64 `json:",omitempty"`
	TotalBytes int64 `json:",omitempty"`
	// Page answers stepGetPage.
	Page []byte `json:",omitempty"`
	// Running and Downloads answer stepProgress.
	Running   []storage.Progress `json:",omitempty"`
	Downloads []download         `json:",omitempty"`
}

// uploadResult has the partitions that are complete, also if others have failed.
type uploadResult struct {
	Logs  logs
	Bytes int64
	Error string
	// If the request was Paged, the lists of Logs are at Places in the ListBytes that stepGetPage returns.
	Places    places `json:",omitempty"`
	ListBytes int64  `json:",omitempty"`
}

func (e *Engine) call(ctx context.Context, to api.BrokerID, req request) (rep reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollWait+e.route.CallTimeout)
	defer cancel()
	rep, err = methodStep.Call(ctx, e.route.Peers, metadata.ServerAddress(to), req)
	if err != nil {
		err = fmt.Errorf("broker %d: %s: %w", to, req.Step, err)
	}
	return rep, err
}

func (e *Engine) onStep(ctx context.Context, req request) (reply, error) {
	if err := e.checkStore(); err != nil {
		return reply{}, err
	}
	if req.Step == stepProgress {
		return e.ownProgress(), nil
	}
	s, err := e.sessionFor(req)
	if err != nil {
		return reply{}, err
	}
	rep, err := s.ask(ctx, req)
	if err != nil {
		return reply{}, api.Errorf(api.CodeLeaderNotAvailable, "%v", err)
	}
	return rep, nil
}

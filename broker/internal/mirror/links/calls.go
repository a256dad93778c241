package links

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
)

const (
	methodSurvey peers.JSON[[]string, []leaderView] = peercall.MirrorSurvey
	methodSync   peers.JSON[syncRequest, outcome]   = peercall.MirrorSync
)

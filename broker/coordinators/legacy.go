package coordinators

import (
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition"
)

var _ partition.LegacyMachine = (*Pair)(nil)

// Machine implements service.Service.
func (p *Pair) Machine() service.Machine { return p }

// RestoreLegacy implements partition.LegacyMachine. In the first release, a checkpoint held consumer groups only.
func (p *Pair) RestoreLegacy(state []byte) error {
	groups, err := group.ConvertLegacyCheckpoint(state)
	if err != nil {
		return err
	}
	if err := p.Restore(nil); err != nil {
		return err
	}
	return p.Groups.Machine().Restore(groups)
}

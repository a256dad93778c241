package topics

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PlanMirror returns the command that creates a mirror topic, or grows it if t is not nil. The caller adds the link.
func (ts *Topics) PlanMirror(t *metadata.Topic, req api.CreateTopicRequest) (cmd metadata.MirrorTopic, err error) {
	if t != nil {
		cmd.Grow, err = ts.planGrowth(t, api.CreatePartitionsRequest{Name: t.Name, Total: req.Partitions})
	} else if err = ts.checkNewTopic(&req); err == nil {
		cmd.Create, err = ts.planTopic(req, metadata.KindData, false)
	}
	return cmd, ts.route.Error(err, nil)
}

// AcceptSettings returns settings in their stored form, or the reason why this cluster refuses them.
func (ts *Topics) AcceptSettings(set map[string]string) (map[string]string, error) {
	set, err := metadata.StoredSettings(set, ts.route.Metadata.Level())
	if err != nil {
		return nil, err
	}
	return set, ts.checkSettings(set)
}

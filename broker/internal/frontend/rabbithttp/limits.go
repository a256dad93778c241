package rabbithttp

import (
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

// limitsJSON lists the limits of one holder, or of all if holder is empty. field is "vhost" or "user".
func limitsJSON(byHolder map[string]mqadmin.Limits, field, holder string) (list []object) {
	for _, name := range slices.Sorted(maps.Keys(byHolder)) {
		if holder == "" || name == holder {
			list = append(list, object{field: name, "value": byHolder[name]})
		}
	}
	return list
}

func vhostLimits(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, q.vhost)
	return limitsJSON(mqadmin.VHostLimits(d), "vhost", q.vhost), err
}

func userLimits(q *request) ([]object, error) {
	d, err := q.Topology(q.ctx, mq.DefaultVHost)
	return limitsJSON(mqadmin.UserLimits(d), "user", q.PathValue("user")), err
}

// withLimits adds their limits to the JSON of users.
func (q *request) withLimits(users []object) ([]object, error) {
	d, err := q.Topology(q.ctx, mq.DefaultVHost)
	limits := mqadmin.UserLimits(d)
	for _, u := range users {
		if name, _ := u["name"].(string); limits[name] != nil {
			u["limits"] = limits[name]
		}
	}
	return users, err
}

// limit returns the limit of a virtual host or a user that the path names, without its value.
func (q *request) limit() mq.Parameter {
	if user := q.PathValue("user"); user != "" {
		return mq.Parameter{Component: mq.UserLimit, Name: mq.Name{VHost: mq.DefaultVHost, Name: q.PathValue("name")},
			User: user}
	}
	return mq.Parameter{Component: mq.VHostLimit, Name: q.name()}
}

func putLimit(q *request) (any, error) {
	var body struct{ Value *mqadmin.Int }
	if err := q.decode(&body, 0); err != nil {
		return nil, err
	}
	if body.Value == nil {
		return nil, badRequest("a limit needs a value")
	}
	limit := q.limit()
	limit.Value = strconv.FormatInt(int64(*body.Value), 10)
	return noContent, q.Create(q.ctx, limit)
}

func deleteLimit(q *request) (any, error) { return noContent, q.DeleteParameter(q.ctx, q.limit()) }

func (q *request) checkLimits(limits []mq.Parameter) error {
	for _, p := range limits {
		if err := q.Check(q.ctx, p); err != nil {
			return err
		}
	}
	return nil
}

func (q *request) setLimits(limits []mq.Parameter) error {
	for _, p := range limits {
		if err := q.Create(q.ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// replaceVHostLimits sets some limits of the virtual host in the path, and deletes its others.
func (q *request) replaceVHostLimits(limits mqadmin.Limits) error {
	d, err := q.Topology(q.ctx, q.vhost)
	if err != nil {
		return err
	}
	wanted := limits.Model(q.vhost, "")
	if err := q.checkLimits(wanted); err != nil {
		return err
	}
	if err := q.setLimits(wanted); err != nil {
		return err
	}
	for _, p := range d.Parameters {
		if p.Component != mq.VHostLimit || limits[p.Name.Name] != nil {
			continue
		}
		if err := q.DeleteParameter(q.ctx, p); err != nil {
			return err
		}
	}
	return nil
}

package pubsub

import (
	"crypto/rand"
	"regexp"
	"strings"
)

// The kinds of resources, as their names have them: projects/PROJECT/KIND/NAME.
const (
	kindTopic        = "topics"
	kindSubscription = "subscriptions"
	kindSnapshot     = "snapshots"
	kindSchema       = "schemas"
)

// deletedTopic is what subscriptions say of a topic that is gone.
const deletedTopic = "_deleted-topic_"

// resource is a parsed name. Projects are not told apart: they are only given back to whoever names them.
type resource struct{ project, kind, name string }

func (r resource) String() string { return "projects/" + r.project + "/" + r.kind + "/" + r.name }

// other is the name of another resource in the same project.
func (r resource) other(kind, name string) string { return resource{r.project, kind, name}.String() }

// validName is Google's rule for the last part of a name. validTopic leaves out what Kafka's names cannot have.
var (
	validName  = regexp.MustCompile(`^[A-Za-z][-A-Za-z0-9._~+%]{2,254}$`)
	validTopic = regexp.MustCompile(`^[-A-Za-z0-9._]{1,249}$`)
)

// parseName reads the name of a resource that there may be.
func parseName(s, kind string) (resource, error) {
	project, ok := strings.CutPrefix(s, "projects/")
	project, rest, _ := strings.Cut(project, "/")
	got, name, _ := strings.Cut(rest, "/")
	if !ok || project == "" || got != kind || name == "" || strings.Contains(name, "/") {
		return resource{}, invalid("Invalid resource name given (name=%s): it must be projects/PROJECT/%s/NAME",
			clip(s), kind)
	}
	return resource{project, kind, name}, nil
}

// newName reads the name of a resource that is to be made.
func newName(s, kind string) (resource, error) {
	r, err := parseName(s, kind)
	switch {
	case err != nil:
		return r, err
	case !validName.MatchString(r.name) || strings.HasPrefix(strings.ToLower(r.name), "goog"):
		return r, invalid("Invalid resource name given (name=%s): it must have 3 to 255 letters, digits and any of -._~+%%, "+
			"begin with a letter, and not with goog", clip(s))
	case kind == kindTopic && !validTopic.MatchString(r.name):
		return r, invalid("Invalid resource name given (name=%s): names of topics have no ~, + or %% here, and up to 249 "+
			"characters", clip(s))
	case kind != kindTopic && kind != kindSchema && len(groupOf(r)) > groupMax:
		return r, invalid("Invalid resource name given (name=%s): names of %s have up to %d characters here", clip(s), kind,
			groupMax-len(groupOf(resource{kind: kind})))
	}
	return r, nil
}

// newOrRandomName is newName, but assigns a random name in the project of parent if the client gave none.
func newOrRandomName(s, kind, parent, parentKind string) (resource, error) {
	if s != "" {
		return newName(s, kind)
	}
	p, err := parseName(parent, parentKind)
	return resource{p.project, kind, "auto-" + strings.ToLower(rand.Text())}, err
}

// groupMax is the longest name of a group that can receive messages.
const groupMax = 249

// groupOf is the group that a subscription or a snapshot is.
func groupOf(r resource) string {
	if r.kind == kindSnapshot {
		return snapshotPrefix + r.name
	}
	return r.name
}

// parseProject reads projects/PROJECT.
func parseProject(s string) (resource, error) {
	name, ok := strings.CutPrefix(s, "projects/")
	if !ok || name == "" || strings.Contains(name, "/") {
		return resource{}, invalid("Invalid project name given (name=%s): it must be projects/PROJECT", clip(s))
	}
	return resource{project: name}, nil
}

// clip bounds what errors repeat of a request.
func clip(s string) string {
	const most = 300
	return strings.ToValidUTF8(s[:min(len(s), most)], "?")
}

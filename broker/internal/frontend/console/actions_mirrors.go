package console

import (
	"cmp"
	"context"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const mirrorGroup = "Mirrors"

var mirrorField = field{Name: "mirror", Label: "Mirror", Kind: "text"}

var mirrorActions = []action{
	{
		Name: "create-mirror", Group: mirrorGroup, Title: "Create a mirror", Button: "Create", Post: true,
		Does: "mirror create", plan: planCreateMirror, run: runCreateMirror,
		About: "Copies topics from Kafka or Flotilla with the same offsets. The preview asks for the password and the key.",
		Fields: []field{
			mirrorField,
			{Name: "source", Label: "Source", Kind: "text", Hint: "Comma-separated Kafka addresses, as host:port."},
			{Name: "topics", Label: "Topics", Kind: "text", Hint: "A regular expression for whole names."},
			{Name: "groups", Label: "Groups", Kind: "text", Optional: true, Hint: "A regular expression. Empty: all."},
			{Name: "tenants", Label: "Tenants", Kind: "text", Optional: true, Hint: "A regular expression. Empty: none."},
			{Name: "acls", Label: "Copy the ACLs of these topics and groups", Kind: "check"},
			{Name: "users", Label: "Copy the users with their passwords, and all ACLs", Kind: "check"},
			{Name: "quotas", Label: "Copy the quotas", Kind: "check"},
			{Name: "cluster-settings", Label: "Copy the cluster settings that concern clients", Kind: "check"},
			{Name: "bandwidth", Label: "Bytes per second", Kind: "text", Optional: true, Hint: "Empty: no limit."},
			{Name: "source-tls", Label: "Use TLS", Kind: "check"},
			{Name: "source-server-name", Label: "Server name", Kind: "text", Optional: true, Hint: "Empty: the host."},
			{Name: "source-ca", Label: "Trusted CAs", Kind: "area", Optional: true, Hint: "PEM. Empty: the system roots."},
			{Name: "source-cert", Label: "Client certificate", Kind: "area", Optional: true, Hint: "PEM, without its key."},
			{Name: "source-key", Label: "Key of the client certificate", Kind: "secret-area", With: "source-cert"},
			{Name: "source-user", Label: "SASL user", Kind: "text", Optional: true},
			{Name: "source-mechanism", Label: "SASL mechanism", Kind: "choice",
				Options: optionsOf(string(api.ScramSHA512), string(api.ScramSHA256), string(api.Plain))},
			{Name: "source-password", Label: "SASL password", Kind: "secret", With: "source-user"},
		},
	},
	{
		Name: "pause-mirror", Group: mirrorGroup, Title: "Pause a mirror", Button: "Pause",
		Does: "mirror pause", plan: planPauseMirror, run: mirrorVerb(mirror.OpPauseMirror, mirror.Admin.PauseMirror),
		About: "Stops copying. The topics stay read-only.", Fields: []field{mirrorField},
	},
	{
		Name: "resume-mirror", Group: mirrorGroup, Title: "Resume a mirror", Button: "Resume",
		Does: "mirror resume", plan: planResumeMirror, run: mirrorVerb(mirror.OpResumeMirror, mirror.Admin.ResumeMirror),
		About: "Ends a pause, and retries stopped partitions.", Fields: []field{mirrorField},
	},
	{
		Name: "promote-mirror", Group: mirrorGroup, Title: "Promote a mirror", Button: "Promote", Danger: true,
		Does: "mirror promote", plan: planPromoteMirror, job: promoteMirror,
		About: "Makes a mirror's topics writable, and stops copying permanently. The preview lists what would be lost.",
		Fields: []field{
			mirrorField,
			{Name: "mode", Label: "Mode", Kind: "choice", Options: []option{
				{"", "wait until it has caught up"},
				{"switchover", "switch over: the source becomes a mirror of this cluster"},
				{"force", "force: do not contact the source, and lose the lag"},
				{"cancel", "cancel a failed switchover"}}, Hint: "To wait, stop the source's producers first."},
			{Name: "allow-state-loss", Label: "Switch over without the state that the preview lists", Kind: "check"},
			{Name: "wait", Label: "Time to wait", Kind: "text", Optional: true, Hint: "Such as 90s. Empty: 1m. At most 1h."},
		},
	},
	{
		Name: "delete-mirror", Group: mirrorGroup, Title: "Delete a mirror", Button: "Delete mirror", Danger: true,
		Does: "mirror delete", plan: planDeleteMirror, run: mirrorVerb(mirror.OpDeleteMirror, mirror.Admin.DeleteMirror),
		About: "Deletes a mirror whose topics are promoted or deleted. It deletes no topic.", Fields: []field{mirrorField},
	},
}

func (f form) mirrorSource() mirror.Source {
	s := mirror.Source{Brokers: strings.FieldsFunc(f["source"], func(r rune) bool { return r == ',' || r == ' ' }),
		CA: f["source-ca"], Cert: f["source-cert"], Key: f["source-key"], ServerName: f["source-server-name"],
		User: f["source-user"], Password: f["source-password"]}
	s.TLS = f.isChecked("source-tls") || cmp.Or(s.CA, s.Cert, s.ServerName) != ""
	if s.User != "" {
		s.Mechanism = cmp.Or(f["source-mechanism"], string(api.ScramSHA512))
	}
	return s
}

func (f form) newMirror() (mirror.CreateRequest, error) {
	bandwidth, err := f.size("bandwidth")
	return mirror.CreateRequest{Name: f["mirror"], Source: f.mirrorSource(), Topics: f["topics"], Groups: f["groups"],
		ACLs: f.isChecked("acls"), BytesPerSecond: bandwidth, Options: mirror.Options{Tenants: f["tenants"],
			Users: f.isChecked("users"), Quotas: f.isChecked("quotas"), Settings: f.isChecked("cluster-settings")},
	}, cmp.Or(f.require("mirror", "source", "topics"), err)
}

// checkNewMirror finds the mistakes that need no connection to the source.
func checkNewMirror(req mirror.CreateRequest) error {
	for _, pattern := range []string{req.Topics, req.Groups, req.Options.Tenants} {
		if _, err := syntax.Parse(pattern, syntax.Perl); err != nil {
			return api.Errorf(api.CodeInvalidRequest, "%v", err)
		}
	}
	return nil
}

func createMirrorCommand(f form, source mirror.Source) string {
	words := slices.Concat([]string{"mirror", "create", f["mirror"], "--source", source.String()},
		f.flags("topics", "groups", "tenants", "bandwidth", "source-server-name", "source-user"),
		f.switches("acls", "users", "quotas", "cluster-settings", "source-tls"))
	if source.CA != "" {
		words = append(words, "--source-ca", "ca.pem")
	}
	if source.Cert != "" {
		words = append(words, "--source-cert", "cert.pem", "--source-key", "key.pem")
	}
	if source.User != "" {
		words = append(words, "--source-mechanism", source.Mechanism, "--source-password-file", "password.txt")
	}
	return command(words...)
}

func planCreateMirror(ctx context.Context, b Broker, f form) (plan, error) {
	req, err := f.newMirror()
	if err != nil {
		return plan{}, err
	}
	if err := cmp.Or(checkNewMirror(req), requireAlterCluster(ctx, b)); err != nil {
		return plan{}, err
	}
	all, err := mirrorStatus(ctx, b, "")
	if slices.ContainsFunc(all, func(m mirror.Status) bool { return m.Name == req.Name }) {
		return plan{}, api.Errorf(api.CodeInvalidRequest, "mirror %q exists", req.Name)
	}
	p := plan{Text: fmt.Sprintf("Creates mirror %s, which copies from %s.", req.Name, req.Source),
		table: table{Heads: []string{"Copies"}}, Command: createMirrorCommand(f, req.Source),
		State: "absent", // the broker would replace the options of a paused mirror with this name
		Notes: []string{"The preview has not contacted the source. Copied topics are read-only until a promotion."}}
	for line := range strings.SplitSeq(copiedBy(req.Topics, req.Groups, req.ACLs, req.Options), "\n") {
		p.row(line)
	}
	return p, err
}

func runCreateMirror(ctx context.Context, b Broker, f form) (string, error) {
	req, err := f.newMirror()
	if err != nil {
		return "", err
	}
	_, err = ops.Invoke(ctx, whole(b), mirror.OpCreateMirror, mirror.Admin.CreateMirror, req)
	return "/mirrors", err
}

// mirrorVerb returns the run of an action that needs only the mirror's name.
func mirrorVerb(
	op *ops.Op, method func(mirror.Admin, context.Context, mirror.Ref) (mirror.Status, error),
) func(context.Context, Broker, form) (string, error) {
	return func(ctx context.Context, b Broker, f form) (string, error) {
		_, err := ops.Invoke(ctx, whole(b), op, method, mirror.Ref{Name: f["mirror"]})
		return "/mirrors", err
	}
}

// planShowing returns a plan that shows a mirror, and holds only while the mirror has this source and state.
func planShowing(m mirror.Status, words ...string) plan {
	return plan{table: tableOfOne(mirrorHeads, mirrorCells(m)), State: fmt.Sprintln(m.SourceClusterID, m.Topics, m.State),
		Command: command(append([]string{"mirror"}, words...)...)}
}

func planOnMirror(ctx context.Context, b Broker, f form, verb string) (plan, mirror.Status, error) {
	if err := cmp.Or(f.require("mirror"), requireAlterCluster(ctx, b)); err != nil {
		return plan{}, mirror.Status{}, err
	}
	list, err := mirrorStatus(ctx, b, f["mirror"])
	if len(list) == 0 {
		return plan{}, mirror.Status{}, cmp.Or[error](err, api.Errorf(api.CodeInvalidRequest, "there is no such mirror"))
	}
	return planShowing(list[0], verb, f["mirror"]), list[0], err
}

func planPauseMirror(ctx context.Context, b Broker, f form) (plan, error) {
	p, m, err := planOnMirror(ctx, b, f, "pause")
	p.Text, p.Nothing = "Pauses mirror "+m.Name+". Its lag grows until it is resumed.", m.State == mirror.Paused
	return p, err
}

func planResumeMirror(ctx context.Context, b Broker, f form) (plan, error) {
	p, m, err := planOnMirror(ctx, b, f, "resume")
	p.Text, p.Nothing = "Resumes mirror "+m.Name+", and retries its stopped partitions.", !isResumable(m)
	return p, err
}

func planDeleteMirror(ctx context.Context, b Broker, f form) (plan, error) {
	p, m, err := planOnMirror(ctx, b, f, "delete")
	p.Text = "Deletes mirror " + m.Name + ". Its topics stay."
	if m.State != mirror.Promoted && len(m.Partitions) > 0 {
		p.Notes = []string{"The deletion is refused while the mirror has read-only topics."}
	}
	return p, err
}

func (f form) promotion() (req mirror.PromoteRequest, words []string, _ error) {
	mode := f["mode"]
	req = mirror.PromoteRequest{Name: f["mirror"], Force: mode == "force", Switchover: mode == "switchover",
		Cancel: mode == "cancel", AllowStateLoss: f.isChecked("allow-state-loss")}
	words = append([]string{"promote", req.Name}, f.switches("allow-state-loss")...)
	if req.Force || req.Switchover || req.Cancel {
		words = append(words, "--"+mode)
	} else if mode != "" {
		return req, nil, api.Errorf(api.CodeInvalidRequest, "there is no mode %q", mode)
	}
	if f["wait"] == "" {
		return req, words, nil
	}
	wait, text, err := f.duration("wait")
	req.Timeout = wait
	return req, append(words, "--wait", text), err
}

func planPromoteMirror(ctx context.Context, b Broker, f form) (plan, error) {
	req, words, err := f.promotion()
	if err != nil {
		return plan{}, err
	}
	if req.Cancel { // a cancellation has no dry run, and loses nothing
		p, m, err := planOnMirror(ctx, b, f, "promote")
		p.Text = "Cancels the switchover of mirror " + m.Name + ", and makes its source writable again."
		p.Command = command(append([]string{"mirror"}, words...)...)
		return p, err
	}
	check, err := ops.Invoke(ctx, whole(b), mirror.OpCheckPromotion, mirror.Checker.CheckPromotion, req)
	if err != nil {
		return plan{}, err
	}
	p := planShowing(check.Status, words...)
	p.Text = "Promotes mirror " + req.Name + ": its topics become writable."
	if req.Switchover {
		p.Text += " The source becomes a read-only mirror of this cluster."
	}
	for _, loss := range check.Losses {
		p.Notes = append(p.Notes, "This cluster would lack: "+loss)
	}
	if check.Refusal != "" {
		p.Refusal = "The promotion would be refused: " + check.Refusal
	} else if len(check.Losses) == 0 {
		p.Notes = []string{"At this moment, the promotion would lose nothing."}
	}
	return p, nil
}

func promoteMirror(ctx context.Context, b api.Broker, f form) (jobResult, error) {
	req, _, err := f.promotion()
	if err != nil {
		return jobResult{}, err
	}
	m, err := ops.Invoke(ctx, b, mirror.OpPromoteMirror, mirror.Admin.PromoteMirror, req)
	text := fmt.Sprintf("Mirror %s is %s, with a lag of %s.", m.Name, m.State, plural(int(m.LagRecords), "record"))
	return jobResult{text, "/mirrors"}, err
}

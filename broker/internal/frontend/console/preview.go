package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/schema/diff"
)

// An action takes two requests. The first shows its preview, and changes nothing. The second is the POST of the
// preview's form, which repeats the fields, adds the secrets, and carries what the preview has shown.

const (
	// pinPrefix begins the names under which a confirmation carries plan.Pins.
	pinPrefix = "pin."
	// statePin carries a digest of plan.State.
	statePin = pinPrefix + "state"
	// diffLinesMax bounds the lines of a comparison on one page.
	diffLinesMax = 2000
)

type doView struct {
	*action
	Form    form // has no secrets
	Plan    *plan
	Now     table
	Refused string
	Why     string // the page that explains the refusal, if there is one
	Done    bool   // the action has just succeeded
}

// Inputs are the fields of the first form.
func (v *doView) Inputs() (out []field) {
	for _, f := range v.Fields {
		if !f.isSecret() {
			out = append(out, f)
		}
	}
	return out
}

// Secrets are the fields that only the confirmation asks for.
func (v *doView) Secrets() (out []field) {
	for _, f := range v.Fields {
		if f.isSecret() && (f.With == "" || v.Form[f.With] != "") {
			out = append(out, f)
		}
	}
	return out
}

// Account names whose secrets these are, so that a password manager does not store them as the operator's own.
func (v *doView) Account() string {
	if admin := v.Form["admin"]; admin != "" {
		return admin + "@" + v.Form["tenant"]
	}
	return cmp.Or(v.Form["user"], v.Form["source-user"], v.Form["mirror"])
}

// Hidden is what the confirmation sends besides the secrets.
func (v *doView) Hidden() form {
	hidden := maps.Clone(v.Form)
	for name, value := range v.Plan.Pins {
		hidden[pinPrefix+name] = value
	}
	if v.Plan.State != "" {
		hidden[statePin] = v.Plan.digest()
	}
	return hidden
}

func (p *plan) digest() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(p.State))) }

// Help is the command for who wants to know more before the form is filled in.
func (a *action) Help() string { return "flotilla " + a.Does + " --help" }

// doPage shows the form of an action and, once it is filled in, what it would do.
func doPage(q *request) (any, string, error) {
	a, err := actionOf(q, q.FormValue("action"))
	if err != nil {
		return nil, "", err
	}
	v := &doView{action: a, Form: form{}, Done: q.FormValue("done") != ""}
	for _, f := range v.Inputs() {
		v.Form[f.Name] = f.clean(q.FormValue(f.Name))
	}
	a.storeNames(v.Form)
	defer v.showNames()
	if a.now != nil {
		if v.Now, err = a.now(q.Context(), q.broker); err != nil {
			return nil, a.Title, err
		}
	}
	if q.FormValue("plan") == "" && len(a.Fields) > 0 {
		return v, a.Title, nil
	}
	if err := a.refuseUnused(v.Form); err != nil {
		v.Refused = err.Error()
		return v, a.Title, nil
	}
	p, err := a.plan(q.Context(), q.broker, v.Form)
	if err != nil {
		v.Refused, v.Why = err.Error(), whyLink(err)
	} else {
		p.Notes = append(p.Notes, v.Form.timeNotes()...)
		v.Plan = &p
	}
	return v, a.Title, nil
}

// preview is doPage for a form that does not fit into a URL. The page is not kept for other requests.
func (c *Console) preview(w http.ResponseWriter, q *request) {
	ctx, cancel := context.WithTimeout(q.Context(), lookTimeout)
	defer cancel()
	r := q.Request
	q.Request = r.WithContext(ctx)
	p := page{path: "/do", title: "Operate", tab: "/operate", template: "do", look: doPage}
	data, title, err := c.budgets.look(ctx, p, q)
	if title != "" {
		p.title = title
	}
	var m made
	m.status, m.body = c.render(q, p, data, err)
	c.budgets.send(w, r, &m)
}

// perform does what the page before has shown.
func perform(q *request) (string, error) {
	a, err := actionOf(q, q.PostFormValue("action"))
	if err != nil {
		return "", err
	}
	f := form{}
	for _, one := range a.Fields {
		f[one.Name] = one.clean(q.PostFormValue(one.Name))
	}
	a.storeNames(f)
	for name := range q.PostForm {
		if strings.HasPrefix(name, pinPrefix) {
			f[name] = q.PostFormValue(name)
		}
	}
	return a.perform(q, f)
}

func (a *action) perform(q *request, f form) (next string, err error) {
	if err := a.refuseUnused(f); err != nil {
		return "", err
	}
	if err := a.checkUnchanged(q, f); err != nil {
		return "", err
	}
	if a.job != nil {
		return q.jobs.start(q, a, f)
	}
	next, err = a.run(q.Context(), q.broker, f)
	if a.AuditAs != "" {
		a.audit(q, f, err)
	}
	return next, err
}

var errChangedSincePreview = api.Errorf(api.CodePolicyViolation,
	"nothing was done, because something has changed since the preview: go back, and preview the action again")

// checkUnchanged plans an action again, and compares the state with that of its preview.
func (a *action) checkUnchanged(q *request, f form) error {
	if f[statePin] == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(q.Context(), lookTimeout)
	defer cancel()
	p, err := a.plan(ctx, q.broker, f)
	if err == nil && p.digest() != f[statePin] {
		return errChangedSincePreview
	}
	return err
}

// comparison is the difference between two schemas.
type comparison struct {
	Lines []diff.Line
	More  int // lines that are not shown
}

func compareSchemas(before, after string) comparison {
	lines := diff.Schemas(before, after)
	shown := min(len(lines), diffLinesMax)
	return comparison{lines[:shown], len(lines) - shown}
}

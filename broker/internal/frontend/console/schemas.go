package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

func (q *request) registry() schemas.Registry {
	b, _ := q.broker.(api.Broker)
	return schemas.Client(b)
}

type schemasView struct {
	Pager
	Rows    []schemas.Version
	Command string
}

// schemasPage lists the subjects with their latest versions.
func schemasPage(q *request) (any, string, error) {
	list, err := q.registry().ListSchemas(q.Context(), schemas.ListRequest{LatestOnly: true})
	if err != nil {
		return nil, "", err
	}
	v := &schemasView{Command: command("schema", "list")}
	v.Rows, v.Pager = choose(q, list, func(s schemas.Version) string { return s.Subject })
	return v, "", nil
}

type subjectView struct {
	Shown    schemas.Version
	Text     content
	Versions []schemas.Version // newest first
	// From is the version that Diff compares the shown one with, or 0.
	From    int32
	Diff    comparison
	Command string
}

// TypeOption is the type of the shown version, as the form for a new version names it.
func (v *subjectView) TypeOption() string { return strings.ToLower(string(v.Shown.Type)) }

// subjectPage shows one version of a subject, and lists the others.
func subjectPage(q *request) (_ any, title string, err error) {
	req := schemas.VersionRequest{Subject: q.FormValue("name"), Version: schemas.Latest}
	if s := q.FormValue("version"); s != "" {
		n, err := strconv.ParseInt(s, 10, 32)
		if err != nil {
			return nil, "", api.Errorf(api.CodeInvalidRequest, "%q is not a version number", s)
		}
		req.Version = int32(n)
	}
	v := &subjectView{}
	if v.Shown, err = q.registry().GetSchemaVersion(q.Context(), req); err != nil {
		return nil, "", err
	}
	v.Text = contentOf([]byte(v.Shown.Text))
	v.Command = command("schema", "get", "--version", strconv.Itoa(int(v.Shown.Version)), "--", req.Subject)
	if err := v.compare(q); err != nil {
		return nil, "", err
	}
	v.Versions, err = q.registry().ListSchemas(q.Context(), schemas.ListRequest{Subject: req.Subject})
	slices.Reverse(v.Versions)
	return v, req.Subject, err
}

// compare adds the changes since the version in the parameter "from", if there is one.
func (v *subjectView) compare(q *request) error {
	from, err := form{"from": q.FormValue("from")}.number("from")
	if from == 0 {
		return err
	}
	before, err := q.registry().GetSchemaVersion(q.Context(),
		schemas.VersionRequest{Subject: v.Shown.Subject, Version: from})
	if err != nil {
		return err
	}
	v.From, v.Diff = before.Version, compareSchemas(before.Text, v.Shown.Text)
	v.Command = command("schema", "diff", "--from", strconv.Itoa(int(v.From)), "--to", strconv.Itoa(int(v.Shown.Version)),
		"--", v.Shown.Subject)
	return nil
}

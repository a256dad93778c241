package rabbithttp

import (
	"bytes"
	"io"
	"mime"
	"mime/multipart"

	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
)

func exportDefinitions(q *request) (any, error) { return q.Export(q.ctx, q.vhost) }

// importDefinitions answers 204, as RabbitMQ does, unless it has something to report.
func importDefinitions(q *request) (any, error) {
	if err := q.MayImport(q.ctx); err != nil { // before the body takes memory
		return nil, err
	}
	text, err := q.in.ReadBody(q.ctx, mqadmin.MaxFileBytes)
	kind, params, _ := mime.ParseMediaType(q.Header.Get("Content-Type"))
	if err == nil && kind == "multipart/form-data" {
		text, err = uploadedFile(multipart.NewReader(bytes.NewReader(text), params["boundary"]))
	}
	if err != nil {
		return nil, err
	}
	report, err := q.Import(q.ctx, text, q.vhost, q.flag("dry_run"))
	if err != nil || q.flag("dry_run") {
		return report, err
	}
	if len(report.Omitted) == 0 {
		return noContent, nil
	}
	// Most tools discard the response.
	q.server.front.Logger.Warn("some definitions were not imported; 'flotilla definitions import --dry-run' lists them",
		"count", len(report.Omitted), "user", q.who.Name)
	return report, nil
}

func uploadedFile(form *multipart.Reader) ([]byte, error) {
	for {
		part, err := form.NextPart()
		if err != nil {
			return nil, badRequest("the form has no field named file: %v", err)
		}
		if part.FormName() == "file" {
			text, err := io.ReadAll(part)
			if err != nil {
				return nil, badRequest("the form is incomplete: %v", err)
			}
			return text, nil
		}
	}
}

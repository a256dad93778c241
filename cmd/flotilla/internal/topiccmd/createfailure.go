package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// problemsTimeout bounds the request for the cluster's problems, which follows one that has timed out.
	problemsTimeout = 5 * time.Second
	problemsShown   = 3
)

// explainCreateFailure says why a topic was refused for a full disk, or that the outcome of a timeout is unknown.
func explainCreateFailure(ctx context.Context, admin *client.Admin, spec client.TopicSpec, err error) error {
	last, answered := errors.AsType[*client.Error](err)
	switch {
	case answered && last.Code == client.CodeStorageFull:
		return last // without the deadline that has ended the retries
	case !answered || last.Code != client.CodeRequestTimedOut || spec.ValidateOnly:
		return err
	}
	return fmt.Errorf("%w; topic %s may exist, or may still be created: see 'flotilla topic list'%s", last, spec.Name,
		clusterProblems(ctx, admin))
}

// clusterProblems returns a clause with the first problems, or nothing if none is known.
func clusterProblems(ctx context.Context, admin *client.Admin) string {
	ctx, cancel := context.WithTimeout(ctx, problemsTimeout)
	defer cancel()
	status, err := admin.Status(ctx)
	if err != nil || len(status.Problems) == 0 {
		return ""
	}
	var texts []string
	for _, p := range status.Problems[:min(len(status.Problems), problemsShown)] {
		texts = append(texts, p.String())
	}
	return "; the cluster reports: " + strings.Join(texts, "; ")
}

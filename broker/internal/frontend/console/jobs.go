package console

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
)

const (
	// jobsRunningMax bounds the jobs that run on one broker, and jobsKeptMax those that it remembers.
	jobsRunningMax = 4
	jobsKeptMax    = 50
	// jobTextMax bounds the title and the error of a job, in bytes.
	jobTextMax = 2000
)

// jobs are the actions that outlast their request. Each has a goroutine of the server, which ends when the server
// stops. Only the user who has started a job sees it.
type jobs struct {
	front *server.Server // nil if the console has no server: nothing then interrupts a job

	mu   sync.Mutex
	list []*job // oldest first
}

// job is a running or finished action.
type job struct {
	ID, Title          string
	StartedMs, EndedMs int64 // EndedMs is 0 while the job runs
	jobResult
	Error string
	owner api.Principal
}

// jobResult says what a job has done, and which page shows it.
type jobResult struct{ Text, Next string }

func (j *job) running() bool { return j.EndedMs == 0 }

func clipJobText(s string) string { return strings.Clone(s[:min(len(s), jobTextMax)]) }

// start returns the page of the new job. All jobs alter the cluster, so a user who may not do so gets no job.
func (js *jobs) start(q *request, a *action, f form) (string, error) {
	b := whole(q.broker)
	if err := b.MayAlterCluster(q.Context()); err != nil {
		return "", err
	}
	j := &job{ID: rand.Text(), Title: a.Title, StartedMs: time.Now().UnixMilli(), owner: q.who}
	if first := a.Fields[0]; first.Kind == "text" {
		j.Title = clipJobText(a.Title + ": " + f[first.Name])
	}
	if err := js.add(j); err != nil {
		return "", err
	}
	var result jobResult
	work := func(ctx context.Context) (err error) {
		result, err = a.job(ctx, b, f)
		return err
	}
	if js.front == nil {
		go func() {
			err := work(context.Background())
			js.finish(j, result, err)
		}()
	} else {
		js.front.Go(func() {
			err := js.front.Panics.Call("console job", a.Name, func() error { return work(js.front.Stopping) })
			js.finish(j, result, err)
		})
	}
	return link("/job", "id", j.ID), nil
}

func (js *jobs) add(j *job) error {
	js.mu.Lock()
	defer js.mu.Unlock()
	running := 0
	for _, other := range js.list {
		if other.running() {
			running++
		}
	}
	switch {
	case js.front != nil && js.front.Stopping.Err() != nil:
		return api.Errorf(api.CodeShuttingDown, "this broker is shutting down")
	case running == jobsRunningMax:
		return api.Errorf(api.CodePolicyViolation, "this broker already runs %s: wait for one of them",
			plural(running, "job"))
	case len(js.list) == jobsKeptMax:
		oldest := slices.IndexFunc(js.list, func(other *job) bool { return !other.running() })
		js.list = slices.Delete(js.list, oldest, oldest+1)
	}
	js.list = append(js.list, j)
	return nil
}

func (js *jobs) finish(j *job, result jobResult, err error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	j.EndedMs = time.Now().UnixMilli()
	if err != nil {
		j.Error = clipJobText(err.Error())
		return
	}
	j.jobResult = jobResult{clipJobText(result.Text), result.Next}
}

// of returns copies of a user's jobs, newest first.
func (js *jobs) of(owner api.Principal) (out []job) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range slices.Backward(js.list) {
		if j.owner == owner {
			out = append(out, *j)
		}
	}
	return out
}

type jobView struct {
	Job      job
	Took     string
	Progress []storage.Progress
}

// Every stops the updates when the job has ended.
func (v *jobView) Every() time.Duration {
	if v.Job.running() {
		return time.Second
	}
	return 0
}

func jobPage(q *request) (any, string, error) {
	own := q.jobs.of(q.who)
	i := slices.IndexFunc(own, func(j job) bool { return j.ID == q.FormValue("id") })
	if i < 0 {
		return nil, "", api.Errorf(api.CodeInvalidRequest,
			"this broker has no such job of yours: it forgets its jobs when it restarts")
	}
	v := &jobView{Job: own[i]}
	end := v.Job.EndedMs
	if v.Job.running() {
		end = time.Now().UnixMilli()
		v.Progress = q.backupProgress()
	}
	v.Took = durationOf(time.Duration(end-v.Job.StartedMs) * time.Millisecond)
	return v, v.Job.Title, nil
}

// backupProgress is empty if the broker cannot tell, so that the rest of the page still shows.
func (q *request) backupProgress() []storage.Progress {
	list, _ := ops.Invoke(q.Context(), whole(q.broker), storage.OpListBackupProgress,
		storage.Reporter.ListBackupProgress, struct{}{})
	return list
}

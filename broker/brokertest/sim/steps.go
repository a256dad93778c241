package sim

// namedStep is a part of a run.
type namedStep struct {
	name string
	do   func() error
}

// inOrder takes steps until one fails.
func (r *run) inOrder(steps []namedStep) {
	for _, step := range steps {
		r.logf("-- %s", step.name)
		if err := step.do(); err != nil {
			r.problem("%s: %v", step.name, err)
			return
		}
	}
}

// killAndReport ends a run that has no history to check.
func (r *run) killAndReport() Result {
	for _, n := range r.c.Members() {
		n.Kill(false)
	}
	r.awaitEndings()
	out := Result{Name: r.plan.Name, Seed: r.plan.Seed, Verdict: "ok", Problems: r.problems, Timeline: r.timeline,
		Checked: r.checks, VirtualMs: r.rec.Now().Milliseconds()}
	if len(out.Problems) > 0 {
		out.Verdict = "FAIL"
	}
	return out
}

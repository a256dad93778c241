package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
)

// reader is one process of PyIceberg that reads many tables, because its start costs more than a small table does.
type reader struct {
	*process
	mu      sync.Mutex
	names   io.Writer
	answers *json.Decoder
}

func (t *trial) startReader(ctx context.Context) (*reader, error) {
	cmd := exec.CommandContext(ctx, t.python, "-I", "-c", enginesProgram, "serve", "--catalog", t.catalog)
	cmd.Dir, cmd.Env = t.dir, append(cleanEnvironment(t.dir), "AWS_EC2_METADATA_DISABLED=true")
	names, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p, err := startProcess("PyIceberg", cmd)
	if err != nil {
		return nil, err
	}
	return &reader{process: p, names: names, answers: json.NewDecoder(answers)}, nil
}

func (r *reader) close() { r.stop(os.Kill) }

func (r *reader) rowsOf(table string) ([]row, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, err := fmt.Fprintln(r.names, table); err != nil {
		return nil, r.withLog(err)
	}
	var answer struct {
		Rows  []row
		Error string
	}
	if err := r.answers.Decode(&answer); err != nil {
		return nil, r.withLog(err)
	}
	if answer.Error != "" {
		return nil, fmt.Errorf("reading %s with PyIceberg: %s", table, answer.Error)
	}
	return answer.Rows, nil
}

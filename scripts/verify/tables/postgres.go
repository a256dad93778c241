package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// nobody is the user and group of the server if the trial runs as root, which PostgreSQL refuses.
const nobody = 65534

// database is a new PostgreSQL server on loopback.
type database struct {
	programs, dir, host, port string
	lease                     ports.Lease
	server                    *process
}

func startDatabase(ctx context.Context, programs string) (_ *database, err error) {
	if programs == "" {
		answer, err := exec.CommandContext(ctx, "pg_config", "--bindir").Output()
		if err != nil {
			return nil, fmt.Errorf("install PostgreSQL, or pass -postgres: %w", err)
		}
		programs = strings.TrimSpace(string(answer))
	}
	d := &database{programs: programs}
	d.dir, err = os.MkdirTemp("", "flotilla-postgres-")
	if err != nil {
		return nil, err
	}
	if err := d.start(ctx); err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

func (d *database) start(ctx context.Context) (err error) {
	d.lease, err = ports.Reserve(1)
	if err != nil {
		return err
	}
	d.host, d.port, _ = net.SplitHostPort(d.lease.Addrs[0])
	if os.Geteuid() == 0 {
		if err := os.Chown(d.dir, nobody, nobody); err != nil {
			return err
		}
	}
	said, err := d.command(ctx, "initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8",
		"--locale=C", "data").CombinedOutput()
	if err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, said)
	}
	d.server, err = startProcess("PostgreSQL", d.command(context.WithoutCancel(ctx), "postgres", "-D", "data",
		"-h", d.host, "-p", d.port, "-k", "", "--wal_level=logical", "--fsync=off", "--timezone=UTC",
		"--max_replication_slots=100", "--max_wal_senders=30"))
	if err != nil {
		return err
	}
	return d.server.await(ctx, func() error { return d.execute(ctx, "SELECT 1") })
}

func (d *database) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	args = append([]string{filepath.Join(d.programs, program)}, args...)
	if os.Geteuid() == 0 {
		id := fmt.Sprint(nobody)
		args = append([]string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups"}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = d.dir, cleanEnvironment(d.dir)
	return cmd
}

// query runs statements, and returns a line for each row.
func (d *database) query(ctx context.Context, statements string) (string, error) {
	cmd := d.command(ctx, "psql", "--host", d.host, "--port", d.port, "--username=postgres", "--no-psqlrc", "--quiet",
		"--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1")
	var complaints strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(statements), &complaints
	rows, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("psql: %w: %s", err, &complaints)
	}
	return strings.TrimSpace(string(rows)), nil
}

func (d *database) execute(ctx context.Context, statements string) error {
	_, err := d.query(ctx, statements)
	return err
}

func (d *database) close() error {
	if d.server != nil {
		d.server.stop(syscall.SIGQUIT) // does not wait for replication
	}
	d.lease.Release()
	return removeUnlessKept(d.dir)
}

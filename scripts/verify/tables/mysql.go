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

	"github.com/flotilla-log/flotilla/scripts/ports"
)

// mysql is a new MySQL server on loopback.
type mysql struct {
	programs, dir, host, port string
	lease                     ports.Lease
	server                    *process
}

// startMySQL finds the programs in PATH if programs is empty.
func startMySQL(ctx context.Context, programs, dir string) (_ *mysql, err error) {
	m := &mysql{programs: programs, dir: dir}
	version, err := m.command(ctx, "mysqld", "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("install MySQL, or pass -mysql: %w", err)
	}
	if strings.Contains(string(version), "MariaDB") {
		return nil, errors.New("mysqld is MariaDB: pass the directory of MySQL's programs in -mysql")
	}
	if err := m.start(ctx); err != nil {
		m.close()
		return nil, err
	}
	return m, nil
}

func (m *mysql) start(ctx context.Context) (err error) {
	m.lease, err = ports.Reserve(1)
	if err != nil {
		return err
	}
	m.host, m.port, _ = net.SplitHostPort(m.lease.Addrs[0])
	flags := []string{"--datadir=" + filepath.Join(m.dir, "data"), "--performance-schema=off", "--sync-binlog=0",
		"--innodb-flush-log-at-trx-commit=0", "--innodb-doublewrite=off", "--innodb-log-writer-threads=off"}
	if os.Geteuid() == 0 {
		flags = append(flags, "--user=root")
	}
	said, err := m.command(ctx, "mysqld", append(flags, "--initialize-insecure")...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("initializing MySQL: %w\n%s", err, said)
	}
	flags = append(flags, "--bind-address="+m.host, "--port="+m.port, "--socket=", "--loose-mysqlx=off",
		"--default-time-zone=+00:00", "--secure-file-priv=NULL")
	m.server, err = startProcess("MySQL", m.command(context.WithoutCancel(ctx), "mysqld", flags...))
	if err != nil {
		return err
	}
	return m.server.await(ctx, func() error { return m.execute(ctx, "SELECT 1") })
}

func (m *mysql) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(m.programs, program), append([]string{"--no-defaults"}, args...)...)
	cmd.Dir, cmd.Env = m.dir, cleanEnvironment(m.dir)
	return cmd
}

// query runs statements, and returns a line for each row.
func (m *mysql) query(ctx context.Context, statements string) (string, error) {
	cmd := m.command(ctx, "mysql", "--protocol=tcp", "--host="+m.host, "--port="+m.port, "--user=root", "--batch",
		"--raw", "--ssl-mode=disabled", "--skip-column-names", "--binary-mode", "--default-character-set=utf8mb4")
	var complaints strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader("SET sql_mode = 'NO_BACKSLASH_ESCAPES';\n"+statements), &complaints
	rows, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("mysql: %w: %s", err, &complaints)
	}
	return strings.TrimSpace(string(rows)), nil
}

func (m *mysql) execute(ctx context.Context, statements string) error {
	_, err := m.query(ctx, statements)
	return err
}

func (m *mysql) close() {
	if m.server != nil {
		m.server.stop(os.Kill)
	}
	m.lease.Release()
}

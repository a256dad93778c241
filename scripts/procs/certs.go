package procs

import (
	"fmt"
	"os/exec"
	"path/filepath"
)

// IssueCertificate runs "flotilla certs" for a subject, whose kind is "broker" or "client", and returns the subject's
// directory within dir. The first call for a dir also creates the certificate authority.
func IssueCertificate(binary, dir, kind, name string, hosts ...string) (string, error) {
	cmd := exec.Command(binary, append([]string{"certs", "--dir", dir, kind, name}, hosts...)...)
	cmd.Env = []string{}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return filepath.Join(dir, kind+"-"+name), nil
}

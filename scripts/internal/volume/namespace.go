package volume

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// outsideEnv passes the descriptor of the original mount namespace to the restarted program.
const outsideEnv = "VOLUME_OUTSIDE"

// outside is the original mount namespace, or nil before Enter.
var outside *os.File

// Enter restarts the program as the same process in a private mount namespace, where Enter returns nil. An error says
// why this machine cannot have volumes.
func Enter() error {
	if fd, err := strconv.Atoi(os.Getenv(outsideEnv)); err == nil {
		unix.CloseOnExec(fd)
		outside = os.NewFile(uintptr(fd), "mount namespace")
		return os.Unsetenv(outsideEnv)
	}
	for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
		if err := unix.Access(device, unix.W_OK); err != nil {
			return fmt.Errorf("volumes need root and %s: %w", device, err)
		}
	}
	probe := exec.Command("unshare", "--mount", "true")
	if err := run(probe); err != nil {
		return fmt.Errorf("volumes need a mount namespace: %w", err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	fd, err := unix.Open("/proc/self/ns/mnt", unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	argv := append([]string{"unshare", "--mount", "--", self}, os.Args[1:]...)
	return unix.Exec(probe.Path, argv, append(os.Environ(), fmt.Sprint(outsideEnv, "=", fd)))
}

func run(cmd *exec.Cmd) error {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(string(out)))
	}
	return nil
}

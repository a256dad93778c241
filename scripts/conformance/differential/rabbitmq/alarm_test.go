package rabbitmq

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// alarm is the verb "alarm on|off QUEUE...". It raises or clears RabbitMQ's disk alarm. A test cannot fill Flotilla's
// disk, so it limits the backlog of the queues, at which a partition gives the same error. That limit counts whole
// segments: a scenario first turns the alarm off, which makes them small, and then fills two.
func (s *session) alarm(call harness.Call) []string {
	raise := call.Arg(0) == "on"
	s.alarmed = call.Args()[1:]
	if err := s.setAlarm(call.Context, raise); err != nil {
		return []string{describeError(err)}
	}
	if !raise {
		s.alarmed = nil
	}
	return nil
}

func (s *session) setAlarm(ctx context.Context, raise bool) error {
	freeLimit, unsettledLimit := "50MB", "0"
	if raise {
		freeLimit, unsettledLimit = "1000000GB", "1"
	}
	if s.server.Real {
		cmd := exec.CommandContext(ctx, s.server.Facts["ctl"], "set_disk_free_limit", freeLimit)
		cmd.Env = strings.Split(s.server.Facts["env"], "\n")
		return run(cmd)
	}
	for _, queue := range s.alarmed {
		err := run(exec.CommandContext(ctx, s.server.Facts["binary"], "topic", "alter", "vhost."+s.vhost+"."+queue,
			"--set", "max.unsettled.bytes="+unsettledLimit, "--set", "segment.bytes=65536",
			"--brokers", s.server.Addr("grpc", 0)))
		if err != nil {
			return err
		}
	}
	return nil
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

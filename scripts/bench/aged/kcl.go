package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/procs"
)

const kclSources = "scripts/conformance/kinesis/"

// kclIntervals spare the emulator of DynamoDB, which serves one request at a time: leases are renewed every 100 s, and
// a shard that has not ended gets a checkpoint as often. The pause between reads is KCL's default.
var kclIntervals = []string{"-DfailoverMillis=300000", "-DcheckpointMillis=100000", "-DidleMillis=1500"}

// startKCL lets one worker of the Kinesis Client Library read the stream through a load balancer.
func (t *trial) startKCL(ctx context.Context, y *tally) (stop func(), _ error) {
	balancer, err := procs.NewBalancer(t.addrs("kinesis"))
	if err != nil {
		return nil, err
	}
	// The SDKs find a loopback endpoint and dummy keys here, and look nowhere else.
	env := []string{"AWS_ENDPOINT_URL=http://" + balancer.Addr(), "AWS_REGION=us-east-1", "AWS_ACCESS_KEY_ID=any",
		"AWS_SECRET_ACCESS_KEY=any", "AWS_EC2_METADATA_DISABLED=true", "AWS_CONFIG_FILE=" + os.DevNull,
		"AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, "PYTHONPATH=bin/kinesis-moto"}
	stopWorker := func() {}
	// The only line of the emulator is its port.
	stopEmulator := y.follow(ctx, program(env, "python3", kclSources+"dynamodb.py"), func(port string) error {
		args := []string{kclSources + "Kcl.java", stream, "POLLING", "http://127.0.0.1:" + port, "1"}
		kcl := java(env, "bin/kinesis-kcl", slices.Concat(kclIntervals, args)...)
		stopWorker = y.follow(ctx, kcl, func(line string) error {
			var worker, shard string
			var number int
			if _, err := fmt.Sscan(line, &worker, &shard, &number); err != nil {
				return err
			}
			y.add(number, number%streamKeys)
			return nil
		})
		return nil
	})
	return func() {
		stopEmulator()
		stopWorker()
		balancer.Close()
	}, nil
}

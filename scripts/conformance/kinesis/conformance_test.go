// Package conformance runs Kinesis applications against Flotilla. Run it with 'make conformance-kinesis', which
// installs the clients.
package conformance

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"reflect"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/flotilla-log/flotilla/scripts/procs/clienttest"
)

// sdk returns a command whose AWS SDK finds its endpoint and dummy keys in the environment, and looks nowhere else.
func sdk(t testing.TB, addr string, argv ...string) *exec.Cmd {
	cmd := clienttest.Command(t, argv...)
	cmd.Env = append(cmd.Env, "AWS_ENDPOINT_URL=http://"+addr, "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=any", "AWS_SECRET_ACCESS_KEY=any", "AWS_EC2_METADATA_DISABLED=true",
		"AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "PATH="+os.Getenv("PATH"),
		"PYTHONPATH="+clienttest.Built("kinesis-python"), "NODE_PATH="+clienttest.Built("kinesis-js/node_modules"))
	return cmd
}

func goClient(addr string) *kinesis.Client {
	return kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: new("http://" + addr),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		})})
}

var sdkPrograms = map[string][]string{
	"python": {"python3", "client.py"},
	"cli":    {"sh", "cli.sh"},
	"node":   {"node", "client.js"},
	"java": {"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", clienttest.Built("kinesis-jars/*"),
		"Client.java"},
}

func TestSDKs(t *testing.T) {
	cluster := clienttest.Start(t, "kinesis")
	addr := cluster.Balanced["kinesis"]
	t.Run("go", func(t *testing.T) { goSDK(t, goClient(addr)) })
	for name, argv := range sdkPrograms {
		t.Run(name, func(t *testing.T) { clienttest.Output(t, sdk(t, addr, argv...)) })
	}
	t.Run("kills", func(t *testing.T) { t.Log(cluster.UnderKills(t, "ready", sdk(t, addr, "python3", "failover.py"))) })
}

func goSDK(t *testing.T, k *kinesis.Client) {
	ctx, name := t.Context(), new("go")
	_, err := k.ListShards(ctx, &kinesis.ListShardsInput{StreamName: name})
	if !errors.As(err, new(*types.ResourceNotFoundException)) {
		t.Errorf("before the stream exists: %v", err)
	}
	_, err = k.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: name})
	clienttest.Must(t, err)
	described, err := kinesis.NewStreamExistsWaiter(k).WaitForOutput(ctx,
		&kinesis.DescribeStreamInput{StreamName: name}, 3*time.Minute)
	clienttest.Must(t, err)
	arn := described.StreamDescription.StreamARN
	put, err := k.PutRecord(ctx, &kinesis.PutRecordInput{StreamARN: arn, PartitionKey: name, Data: []byte("\xff")})
	clienttest.Must(t, err)
	it, err := k.GetShardIterator(ctx, &kinesis.GetShardIteratorInput{StreamARN: arn, ShardId: put.ShardId,
		ShardIteratorType: types.ShardIteratorTypeAtSequenceNumber, StartingSequenceNumber: put.SequenceNumber})
	clienttest.Must(t, err)
	got, err := k.GetRecords(ctx, &kinesis.GetRecordsInput{ShardIterator: it.ShardIterator})
	if err != nil || len(got.Records) != 1 || string(got.Records[0].Data) != "\xff" {
		t.Fatalf("%+v, %v", got, err)
	}
	app, err := k.RegisterStreamConsumer(ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: arn, ConsumerName: name})
	clienttest.Must(t, err)
	sub, err := k.SubscribeToShard(ctx, &kinesis.SubscribeToShardInput{
		ConsumerARN: app.Consumer.ConsumerARN, ShardId: put.ShardId, StartingPosition: &types.StartingPosition{
			Type: types.ShardIteratorTypeAtTimestamp, Timestamp: got.Records[0].ApproximateArrivalTimestamp}})
	clienttest.Must(t, err)
	events := sub.GetStream()
	defer events.Close()
	first, ok := (<-events.Events()).(*types.SubscribeToShardEventStreamMemberSubscribeToShardEvent)
	if !ok || !reflect.DeepEqual(first.Value.Records, got.Records) {
		t.Errorf("the first event: %+v, %v", first, events.Err())
	}
	_, err = k.DeleteStream(ctx, &kinesis.DeleteStreamInput{StreamARN: arn, EnforceConsumerDeletion: new(true)})
	clienttest.Must(t, err)
	for range events.Events() {
	}
	if !errors.As(events.Err(), new(*types.ResourceNotFoundException)) {
		t.Errorf("the subscription to a deleted stream ended with %v", events.Err())
	}
}

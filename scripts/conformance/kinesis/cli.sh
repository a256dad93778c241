# The AWS CLI, used as in AWS's tutorial on basic stream operations. The iterator is passed on with its quotes.
set -eu
kinesis() { python3 -m awscli kinesis "$@"; }

kinesis create-stream --stream-name Tutorial
kinesis describe-stream-summary --stream-name Tutorial | grep '"StreamStatus": "ACTIVE"'
kinesis list-streams | grep '"Tutorial"'
kinesis put-record --stream-name Tutorial --partition-key 123 --data testdata | grep shardId-000000000000
iterator=$(kinesis get-shard-iterator --shard-id shardId-000000000000 --shard-iterator-type TRIM_HORIZON \
	--stream-name Tutorial --query ShardIterator)
kinesis get-records --shard-iterator $iterator | grep '"Data": "dGVzdGRhdGE="'
kinesis delete-stream --stream-name Tutorial
kinesis describe-stream-summary --stream-name Tutorial 2>&1 | grep ResourceNotFoundException

"""A Quix Streams application: it counts the records of each key, exactly once. The counts are in a table, whose
changelog is a compacted topic.

Arguments: the brokers, a folder for the state. Topics: words; what it writes goes to counts. It runs until it is killed.
"""

import sys

from confluent_kafka import KafkaException
from quixstreams import Application
from quixstreams.exceptions.assignment import PartitionAssignmentError


def count(_, state):
    n = state.get("count", 0) + 1
    state.set("count", n)
    return str(n)


def main():
    if sys.argv[1] == "version":
        import quixstreams
        print("Quix Streams", quixstreams.__version__)
        return
    while True:
        try:
            return run()
        except PartitionAssignmentError as e:  # it ends when a leader or coordinator moves in the wrong moment
            if not isinstance(e.__cause__, KafkaException):
                raise
            print("once more, after", e.__cause__, file=sys.stderr)


def run():
    app = Application(
        broker_address=sys.argv[1], consumer_group="counters", auto_offset_reset="earliest", state_dir=sys.argv[2],
        processing_guarantee="exactly-once", commit_interval=0.5, loglevel="WARNING",
        consumer_extra_config={"session.timeout.ms": 6000},
    )
    words = app.topic("words", key_deserializer="str", value_deserializer="str")
    counts = app.topic("counts", key_serializer="str", value_serializer="str")
    app.dataframe(words).apply(count, stateful=True).to_topic(counts)
    app.run()


main()

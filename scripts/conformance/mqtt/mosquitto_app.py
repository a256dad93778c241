"""Runs mosquitto_pub until standard input closes, and checks that one mosquitto_sub for each version gets it all."""

import select
import subprocess
import sys

HOST, PORT = sys.argv[1].split(":")
VERSIONS = ["31", "311", "5"]


def command(program, version, *options):
    return [program, "-h", HOST, "-p", PORT, "-V", version, "-t", "numbers", *options]


def publish(n, *options):
    for _ in range(1000):
        argv = command("mosquitto_pub", VERSIONS[n % 3], "-d", "-q", str(1 + n % 2), "-m", str(n), *options)
        log = subprocess.run(argv, capture_output=True, text=True).stdout
        if "received PUBACK" in log or "received PUBCOMP" in log:
            return
    sys.exit(f"message {n} was never acknowledged: {log}")


publish(0, "--retain")
subscribers = [subprocess.Popen(command("mosquitto_sub", v, "-c", "-i", v, "-q", "2", "-W", "200"),
                                stdout=subprocess.PIPE) for v in VERSIONS]
try:
    for subscriber in subscribers:
        assert int(subscriber.stdout.readline()) == 0
    print("ready", flush=True)
    sent = 0
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        sent += 1
        publish(sent)
    for version, subscriber in zip(VERSIONS, subscribers):
        seen = {-1, 0}
        while len(seen) < sent + 2:
            n = int(subscriber.stdout.readline())
            # The client prints QoS 2 only on PUBREL, so the order holds within each QoS.
            assert n in seen or n - 2 in seen, f"version {version}: {n} came before {n - 2}"
            seen.add(n)
    print(sent, "messages")
finally:
    for subscriber in subscribers:
        subscriber.kill()

"""Sends numbers between Paho clients with persistent sessions until standard input closes, and checks what arrives."""

import select
import sys
import time

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

HOST, PORT = sys.argv[1].split(":")


def wait(what, condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)


class Client(mqtt.Client):
    """Works around two faults of Paho 2.1.

    After a failed attempt to reconnect, it repeats a PUBLISH where the standard requires the PUBREL. It also sends a
    new message ahead of those that it has yet to repeat, even when is_connected() is true.
    """

    resumed = False

    def publish_in_order(self, *message):
        with self._out_message_mutex:
            if self.resumed:
                self.publish(*message)
            return self.resumed

    def _handle_connack(self):
        result = super()._handle_connack()
        self.resumed = result == mqtt.MQTT_ERR_SUCCESS
        return result

    def _messages_reconnect_reset_out(self):
        with self._out_message_mutex:
            self.resumed = False
            for message in self._out_messages.values():
                if message.state == mqtt.mqtt_ms_resend_pubrel:
                    message.state = mqtt.mqtt_ms_wait_for_pubcomp
            super()._messages_reconnect_reset_out()


class Device:
    def __init__(self, name, version, transport):
        self.name, self.present, self.granted, self.received = name, [], [], []
        v5 = version == mqtt.MQTTv5
        self.client = c = Client(mqtt.CallbackAPIVersion.VERSION2, name, protocol=version, transport=transport,
                                 clean_session=None if v5 else False)
        c.on_connect = lambda _c, _u, flags, reason, _p: reason.is_failure or self.present.append(flags.session_present)
        c.on_subscribe = lambda _c, _u, _id, reasons, _p: self.granted.extend(reasons)
        c.on_message = lambda _c, _u, message: self.received.append(int(message.payload))
        c.reconnect_delay_set(1, 1)
        properties = Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = 600
        c.connect(HOST, int(PORT), **(dict(clean_start=False, properties=properties) if v5 else {}))
        c.loop_start()
        wait("CONNACK", lambda: self.present)

    def subscribe(self, topic_filter, qos):
        self.client.subscribe(topic_filter, qos)
        wait("SUBACK", lambda: self.granted)
        return self


flows = []
for version, transport in (mqtt.MQTTv311, "tcp"), (mqtt.MQTTv5, "tcp"), (mqtt.MQTTv5, "websockets"):
    for qos in 1, 2:
        topic = f"{transport}/{version.name}/{qos}"
        subscriber = Device(topic + "/sub", version, transport).subscribe(topic, qos)
        flows.append((topic, qos, Device(topic + "/pub", version, transport), subscriber))
workers = [Device(f"worker{i}", mqtt.MQTTv5, "tcp").subscribe("$share/workers/tcp/MQTTv5/1", 1) for i in range(3)]
print("ready", flush=True)

sent = 0
while not select.select([sys.stdin], [], [], 0.05)[0]:
    for topic, qos, publisher, _ in flows:
        wait("a connection", lambda: publisher.client.publish_in_order(topic, sent, qos))
    sent += 1

for topic, qos, publisher, subscriber in flows:
    wait(f"the last message on {topic}", lambda: sent - 1 in subscriber.received)
    got = subscriber.received if qos == 2 else list(dict.fromkeys(subscriber.received))
    assert got == list(range(sent)), f"{topic}: {got}"
    for device in publisher, subscriber:
        assert len(device.present) > 1 and all(device.present[1:]), f"{device.name} lost its session: {device.present}"
    print(f"{topic}: {sent} messages, {len(subscriber.received) - sent} duplicates")
wait("the shared subscription", lambda: len({n for worker in workers for n in worker.received}) == sent)
print("shared:", [len(worker.received) for worker in workers])

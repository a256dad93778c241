"""Logs in without TLS, and sends a message to itself. Arguments: VERSION TRANSPORT ADDRESS USER PASSWORD."""
import sys

import paho.mqtt.client as mqtt

version, transport, address, user, password = sys.argv[1:]
host, port = address.split(":")


def connected(client, userdata, flags, reason, properties):
    if reason.is_failure:
        assert str(reason) in ("Bad user name or password", "Not authorized"), reason
        print("refused")
        sys.exit()
    client.subscribe("greetings", qos=1)


def received(client, userdata, message):
    print(message.payload.decode())
    client.disconnect()


client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=getattr(mqtt, version), transport=transport)
client.username_pw_set(user, password)
client.on_connect, client.on_message = connected, received
client.on_subscribe = lambda *_: client.publish("greetings", "received", qos=1)
client.connect(host, int(port))
client.loop_forever()

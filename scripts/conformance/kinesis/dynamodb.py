"""Serves moto's emulation of DynamoDB on a free loopback port, and prints that port."""

import logging

from moto.server import create_backend_app
from werkzeug.serving import make_server

logging.getLogger("werkzeug").setLevel(logging.ERROR)
# One request runs at a time, because leases need conditional writes to be atomic.
server = make_server("127.0.0.1", 0, create_backend_app("dynamodb"), threaded=False)
print(server.server_port, flush=True)
server.serve_forever()

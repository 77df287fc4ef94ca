"""Listens on port 80 after one second. Its answers have the status 503 for another second."""

import socket
import time

time.sleep(1)
listener = socket.create_server(("0.0.0.0", 80))
healthy_from = time.monotonic() + 1
while True:
    connection, _ = listener.accept()
    with connection:
        if connection.recv(1000):
            connection.sendall(b"HTTP/1.0 %d\r\n\r\n" % (200 if time.monotonic() > healthy_from else 503))

"""Create ten ConfigMaps a second at the given VIP, with ca.crt and admin.pem of the current directory.

Appends the time and name of each acknowledged write to the file `written`. Each of four connections
waits for its own answer only.
"""

import http.client
import itertools
import json
import os
import ssl
import sys
import threading
import time

CONNECTIONS = 4
PAUSE_S = 0.1


def write(number: int) -> None:
    tls = ssl.create_default_context(cafile="ca.crt")
    tls.load_cert_chain("admin.pem")
    api = http.client.HTTPSConnection(sys.argv[1], 6443, timeout=5, context=tls)
    for count in itertools.count():
        name = f"w{os.getpid()}-{number}-{count}"
        body = json.dumps({"metadata": {"name": name}})
        try:
            api.request("POST", "/api/v1/namespaces/default/configmaps", body)
            answer = api.getresponse()
            answer.read()
        except (OSError, http.client.HTTPException):
            api.close()
            time.sleep(PAUSE_S / 2)
            continue
        if answer.status == http.HTTPStatus.CREATED:
            with open("written", "a", encoding="ascii") as log:
                log.write(f"{time.time():.3f} {name}\n")
        time.sleep((number * PAUSE_S - time.time()) % (CONNECTIONS * PAUSE_S))


if __name__ == "__main__":
    for connection in range(CONNECTIONS):
        threading.Thread(target=write, args=[connection]).start()

"""Runs a command beside a stand-in API server at the masters' addresses: api_server.py COMMAND...

Call it in a network namespace of its own. Each file that it tests for in the current folder is a trait of the cluster.
"""

import json
import os
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


def take(name):
    """Return whether the file existed, and remove it."""
    existed = Path(name).exists()
    Path(name).unlink(missing_ok=True)
    return existed


def answer(method, path, token):
    node, pods = Path("node.json"), Path("pods.json")
    match method, path.strip("/").split("/"):
        case "GET", ["api"]:
            return 401 if token and Path("rejects-tokens").exists() else 200, "{}"
        case "POST", [*_, namespace, "serviceaccounts", "default", "token"]:
            return 500 if Path(f"blocks-{namespace}").exists() else 201, json.dumps({"status": {"token": "token"}})
        case "GET", [*_, "clusterrolebindings", _] if Path("binding-status").exists():
            return 404, "{}"
        case "POST", [*_, "clusterrolebindings"]:
            return int(Path("binding-status").read_text()), "{}"
        case "GET", ["api", "v1", "nodes", _]:
            return (200, node.read_text()) if node.exists() else (404, "{}")
        case "DELETE", ["api", "v1", "nodes", _] if not Path("finalizer").exists():
            node.unlink()
        case "GET", ["api", "v1", "pods"]:
            return 200, pods.read_text()
        case "GET", [*_, "pods"]:
            return 200, Path("mirrors.json").read_text()
        case "POST", [*_, name, "eviction"]:
            if name == "stuck" and pods.read_text().count('"uid":"x') == 0:
                return 429, "{}"
            # An evicted pod returns with a new uid.
            pods.write_text(pods.read_text().replace('"uid":"', '"uid":"x'))
    return 200, "{}"


class Handler(BaseHTTPRequestHandler):
    def serve(self):
        body, path = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(), self.path.partition("?")[0]
        is_put_off = self.command == "PATCH" and take("starting")
        status, text = (429, "{}") if is_put_off else answer(self.command, path, self.headers["Authorization"])
        if not is_put_off:
            with open("calls", "a") as calls:
                print(self.command, path, body, file=calls)
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "1")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = do_PATCH = do_DELETE = serve

    def log_message(self, *_):
        pass


os.environ["PATH"] += ":/usr/sbin"
subprocess.run("ip link set lo up && ip address add 10.20.0.1/24 dev lo", shell=True, check=True)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("api.crt", "api.key")
server = ThreadingHTTPServer(("", 6443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.exit(subprocess.call(sys.argv[1:]))

"""Runs image/fetch-kubernetes against a mirror on loopback."""

import hashlib
import io
import os
import subprocess
import tarfile
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

FETCH = Path(__file__).resolve().parents[3] / "image/fetch-kubernetes"
KUBELET = "/v1.37.3/bin/linux/amd64/kubelet"
CRICTL = "/v1.37.0/crictl-v1.37.0-linux-amd64.tar.gz"


class Mirror(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.server.files.get(self.path)
        if body is None:
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body[:2] if self.path == self.server.cut else body)

    def log_message(self, *_):
        pass


class Fetch(unittest.TestCase):
    def setUp(self):
        self.cache = self.enterContext(tempfile.TemporaryDirectory(" cache"))
        self.server = self.enterContext(HTTPServer(("127.0.0.1", 0), Mirror))
        self.server.files, self.server.cut = {}, None
        threading.Thread(target=self.server.serve_forever, args=[0.01]).start()
        self.addCleanup(self.server.shutdown)
        for name in ("kubeadm", "kubelet", "kubectl"):
            self.publish(KUBELET.replace("kubelet", name), name.encode())
        archive, member = io.BytesIO(), tarfile.TarInfo("crictl")
        member.size = 6
        with tarfile.open(fileobj=archive, mode="w:gz") as tar:
            tar.addfile(member, io.BytesIO(b"crictl"))
        self.publish(CRICTL, archive.getvalue(), "  crictl.tar.gz\n")

    def publish(self, path, body, suffix=""):
        self.server.files |= {path: body, f"{path}.sha256": (hashlib.sha256(body).hexdigest() + suffix).encode()}

    def fetch(self, error="", release="v1.37.3"):
        url = f"http://127.0.0.1:{self.server.server_port}/"
        environment = {"PATH": os.defpath, "QUORATE_CACHE": self.cache, "KUBERNETES_MIRROR": url, "CRICTL_MIRROR": url}
        result = subprocess.run([FETCH, release, "x86-64"], env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 1 if error else 0, result.stderr)
        self.assertIn(error, result.stderr)
        return Path(result.stdout.strip())

    def test_a_download_is_reused_only_while_its_checksum_matches(self):
        (self.fetch() / "kubeadm").write_text("damaged")
        del self.server.files[KUBELET]
        folder = self.fetch()
        for name in ("kubeadm", "kubelet", "kubectl", "crictl"):
            self.assertEqual((folder / name).read_text(), name)

    def test_a_bad_checksum_is_refused(self):
        self.server.files[KUBELET] = b"another"
        self.fetch("kubelet' does not match its checksum")
        self.server.files[f"{KUBELET}.sha256"] = b"<html>"
        self.fetch("holds no checksum")

    def test_a_missing_file_is_named(self):
        del self.server.files[CRICTL]
        self.fetch(f"{CRICTL}': build again, or check CRICTL_MIRROR")

    def test_a_cut_download_fails_and_the_next_run_repeats_it(self):
        self.server.cut = KUBELET
        self.fetch("cannot download")
        self.server.cut = None
        self.assertEqual((self.fetch() / "kubelet").read_text(), "kubelet")

    def test_a_mistyped_version_is_named(self):
        self.fetch("check KUBERNETES=v1.73.3", "v1.73.3")
        self.fetch("'v1.37' is no release", "v1.37")

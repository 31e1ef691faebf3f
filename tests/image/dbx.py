"""Prints a signed update of Secure Boot's dbx with a random hash, in the form that efivarfs takes: dbx.py KEYS."""

import os
import struct
import subprocess
import sys
import time
from uuid import UUID

DATABASES = UUID("d719b2cb-3d3a-4596-a3bc-dad00e67656f").bytes_le
SHA256 = UUID("c1c41626-504c-4092-aca9-41f936934328").bytes_le
PKCS7 = UUID("4aafd29d-68df-49ee-8aa9-347d375665a7").bytes_le
# Non-volatile, readable at boot and at run time, authenticated by time (UEFI 2.10, 8.2).
ATTRIBUTES = struct.pack("<I", 0x27)
# The firmware wants the SignedData without the ContentInfo around it.
WRAPPER_BYTES = 19

hashes = SHA256 + struct.pack("<3I", 76, 0, 48) + DATABASES + os.urandom(32)
now = struct.pack("<H5B9x", *time.gmtime()[:6])
sign = "openssl smime -sign -binary -noattr -md sha256 -outform DER -signer secure-boot.crt -inkey secure-boot.key"
signed = "dbx".encode("utf-16-le") + DATABASES + ATTRIBUTES + now + hashes
signature = subprocess.check_output(sign.split(), input=signed, cwd=sys.argv[1])[WRAPPER_BYTES:]
header = struct.pack("<I2H", 24 + len(signature), 0x200, 0xEF1) + PKCS7
sys.stdout.buffer.write(ATTRIBUTES + now + header + signature + hashes)

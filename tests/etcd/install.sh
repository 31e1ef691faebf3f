#!/bin/sh
# Prints the path of an etcd binary, or of a server beside it, fetching or building it once into the cache.
#
#   tests/etcd/install.sh SUITE        as Debian packages it: bookworm (3.4), trixie (3.5.16) or forky (3.5.30)
#   tests/etcd/install.sh SERIES       as our packages have it, built with Go: 3.5, 3.6 or 3.7
#   tests/etcd/install.sh s3           versitygw, an S3 server on a directory, built with Go
#   tests/etcd/install.sh est          a signing service that speaks EST, built with Go from upstream/est/main.go
#   tests/etcd/install.sh s3 --kept    only says where it is; ends with 1 when it is not there
#
# The version of what is built stands in its go.mod. A package is only unpacked, never installed: several
# versions stand side by side, and the machine's own services stay as they are. apt works in a directory of its own,
# with the archive keys of the host. Go takes modules from the proxy that it is set to; what they contain stands in
# go.sum.
set -eu

which=${1:?"usage: install.sh SUITE | SERIES | s3 | est"}
here=$(cd "$(dirname "$0")" && pwd)
cache=${QUORATE_CACHE:-/var/cache/quorate}

version_of() {
	sed -n "s|^\\(require \\)\\{0,1\\}[[:space:]]*$1 v\\([0-9.]*\\).*|\\2|p" "$here/upstream/$which/go.mod"
}

# The programs of one release lie side by side as a package has them: restoring needs etcdutl.
case $which in
3.*)
	tree=$("$here/../../image/etcd/build" "$(dpkg --print-architecture)" "$which")
	echo "$tree/usr/bin/etcd"
	exit
	;;
s3)
	version=$(version_of github.com/versity/versitygw)
	tree=$cache/versitygw-${version:?"no version in upstream/$which/go.mod"}
	binary=$tree/versitygw
	programs=github.com/versity/versitygw/cmd/versitygw:versitygw
	;;
est)
	# Its version is that of its source.
	tree=$cache/est-$(cat "$here"/upstream/est/* | sha256sum | cut -c1-12)
	binary=$tree/est
	programs=.:est
	;;
*)
	tree=$cache/etcd-$which
	binary=$tree/usr/bin/etcd
	;;
esac

build() {
	command -v go >/dev/null || {
		echo "go is not installed: apt-get install golang-go (1.27 or newer, or any that fetches one by GOTOOLCHAIN)" >&2
		exit 1
	}
	echo "building ${tree##*/} for the tests" >&2
	cd "$here/upstream/$which"
	rm -rf "$tree.new"
	mkdir "$tree.new"
	for program in $programs; do
		CGO_ENABLED=0 nice -n 19 go build -trimpath -ldflags '-s -w' -o "$tree.new/${program##*:}" "${program%:*}" >&2
	done
	rm -rf "$tree"
	mv "$tree.new" "$tree"
}

fetch() {
	private=$(mktemp -d)
	trap 'rm -rf "$private"' EXIT
	mkdir -p "$private/lists/partial" "$private/archives/partial"
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian $which main" \
		>"$private/sources.list"
	apt_private() {
		apt-get -q -o Dir::Etc::SourceList="$private/sources.list" -o Dir::Etc::SourceParts=- \
			-o Dir::State::Lists="$private/lists" -o Dir::Cache="$private" -o APT::Sandbox::User=root "$@" >&2
	}
	apt_private update --error-on=any
	cd "$private"
	apt_private download etcd-server
	rm -rf "$tree.new"
	dpkg-deb -x "$private"/etcd-server_*.deb "$tree.new"
	rm -rf "$tree"
	mv "$tree.new" "$tree"
}

if [ "${2:-}" = --kept ]; then
	[ -x "$binary" ] || {
		echo "no '$binary': tests/etcd/install.sh $which" >&2
		exit 1
	}
	echo "$binary"
	exit
fi

mkdir -p "$cache"
exec 9>"$tree.lock"
flock 9

if [ ! -x "$binary" ]; then
	case $which in
	s3 | est) build ;;
	*) fetch ;;
	esac
fi

echo "$binary"

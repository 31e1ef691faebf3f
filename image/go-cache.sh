# shellcheck shell=bash
# Keeps the Go programs that etcd/build and containerd/build compile.
go=$(realpath "$(dirname "${BASH_SOURCE[0]}")/go")

# build_once NAME ARCHITECTURE VERSION MODULE...: prints the tree that the caller's 'compile DIRECTORY' fills from the
# Go module in the current directory. A VERSION other than the pinned one is taken into a copy of that module.
#
# With GO_ROOT, only a build by that Go counts. Without it any build does, so tests need neither Go nor the network.
build_once() {
    local name=$1 architecture=${2/x86-64/amd64} version=$3 modules=("${@:4}")
    local cache=${QUORATE_CACHE:-/var/cache/quorate} pinned any tree
    pinned=$(sed -n "s|.*${modules[0]} v\([0-9.]*\).*|\1|p" go.mod)
    [[ $version && $version != "${pinned%.*}" ]] || version=$pinned
    any=$cache/image-$name-$architecture-$(cat go.mod go.sum | sha256sum | cut -c1-12)
    [ "$version" = "$pinned" ] || any+=-$version
    tree=$any${GO_ROOT:+-$(head -1 "$GO_ROOT/VERSION")}
    mkdir -p "$cache"
    if [ ! -d "$tree" ]; then
        exec 9>"$cache/image-$name.lock"
        flock 9
    fi
    if [ ! -d "$tree" ]; then
        echo "building $name $version (once)" >&2
        rm -rf "$tree" "$tree.new"
        if [ "$version" != "$pinned" ]; then
            module_copy=$(mktemp -d)
            trap 'rm -rf "$module_copy"' EXIT
            cp go.mod go.sum "$module_copy"
            cd "$module_copy" || exit
            if ! { "$go" get "${modules[@]/%/@v$version}" && "$go" list -mod=mod -deps tool; } >/dev/null; then
                echo "cannot fetch $name $version (see above): check the version, or build with ${name^^}=$pinned" >&2
                exit 1
            fi
        fi
        GOARCH=$architecture compile "$tree.new/usr/bin" >&2
        chmod -R u=rwX,go=rX "$tree.new"
        mv "$tree.new" "$tree"
        [ -d "$any" ] || ln -sfn "${tree##*/}" "$any"
    fi
    realpath "$tree"
}

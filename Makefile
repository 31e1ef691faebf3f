# Everything a newcomer needs, as root on Debian 12 or newer with a Rust toolchain.

.PHONY: help install packages demo lab cluster check test etcd fuzz kube bench bench-commands image image-test image-arm64 prove prove-mutants chaos dist dist-test download release-check picture site prepare clean

help:
	@echo "make install         install both programs into ~/.cargo/bin (PREFIX=/usr/local)"
	@echo "make demo            watch three masters form a cluster and lose one"
	@echo "make lab             start three masters to practise on"
	@echo "make cluster         the same with Kubernetes, a worker, flannel and pods"
	@echo "make packages        build what 'quorate apply --packages' installs (docs/packages.md)"
	@echo "make image TRUST=F   build the BareOS disk image (docs/image.md)"
	@echo "make dist            build a whole release, for both architectures (dist/README.md)"
	@echo "make download        build the files that a tag offers (CONTRIBUTING.md)"
	@echo "make site            build the manual as a site, in target/site"
	@echo
	@echo "make check           run the linters and the quick tests"
	@echo "make test            run the main tests; CI adds the linters with LINT=1"
	@echo "make test-main       prove the main job on a whole cluster with Kubernetes"
	@echo "make test-SUITE      run a long suite, or test-all (CONTRIBUTING.md)"
	@echo "make release-check   run each suite whose inputs have changed since it passed"
	@echo "make etcd ETCD=3.6   run the etcd faults with another etcd"
	@echo "make dist-test       test the packages on Debian 12 and 13"
	@echo "make image-test      boot, update and roll the image in QEMU"
	@echo "make image-arm64     boot the arm64 image in QEMU"
	@echo "make chaos           cause random faults on lab masters (MINUTES=10)"
	@echo "make prove           check the state machines exhaustively (spec/proof.md)"
	@echo "make prove-mutants   check that the tests find planted faults"
	@echo "make fuzz            fuzz the parsers (SECONDS=60 for each)"
	@echo "make bench           run all benchmarks"
	@echo "make bench-commands  time the workstation's commands on a whole cluster, beside kubeadm"
	@echo "make kube            fetch or build the Kubernetes of 'make cluster'"
	@echo "make picture         redraw the README's picture of the demo"

# The packages that cargo cannot bring.
prepare:
	@tests/lab/prepare

demo lab:
	@tests/lab/start $@

cluster: prepare
	@tests/kube/cluster/prepare >/dev/null
	@LAB_CLUSTER=1 tests/lab/start lab

# For --version.
install image: export QUORATE_COMMIT = $(shell dist/version --commit)

# Both programs: 'quorate install' copies the VRRP daemon into images. Other systems than Linux get 'quorate' alone.
PREFIX ?= $(or $(CARGO_HOME),$(HOME)/.cargo)
PROGRAMS_HERE := quorate $(if $(filter Linux,$(shell uname)),quorate-vrrpd)
install:
ifeq ($(filter packages,$(MAKECMDGOALS)),)
	cargo build --locked --release $(PROGRAMS_HERE:%=--bin %)
	install -d "$(PREFIX)/bin"
	install $(PROGRAMS_HERE:%="$(or $(CARGO_TARGET_DIR),target)/release/%") "$(PREFIX)/bin"
else
# It takes the packages' programs, so that nothing is compiled twice.
	@dist/prepare --packages
	@programs=$${PROGRAMS:-$$(dist/programs "$$(dist/machine)")} && \
		install -Dt "$(PREFIX)/bin" "$$programs/quorate" "$$programs/quorate-vrrpd"
endif

packages:
	@dist/prepare --packages
	@dist/packages

check: prepare
	@tests/run check

# Incremental state and debug information lengthen a first build.
test test-%: export CARGO_INCREMENTAL ?= 0
test test-%: export CARGO_PROFILE_DEV_DEBUG ?= false
test: prepare
	@tests/run test

test-%: prepare
	@tests/run $*

# A quarter of an hour; the first time Go builds that etcd.
ETCD ?= 3.7
etcd: prepare
	@tests/etcd/install.sh $(ETCD) >/dev/null
	@QUORATE_ETCD=$(ETCD) cargo test --test etcd -- --test-threads=2

SECONDS ?= 60
fuzz:
	@tests/search/fuzz/run $(SECONDS)

kube:
	@KUBE_VERSION=$$(tests/kube/cluster/version) tests/kube/install --all

bench: prepare
	@cargo bench

# RUNS times each. PROGRAMS=DIR measures another release, and ONLY=quorate leaves kubeadm out.
RUNS ?= 3
bench-commands: export KUBE_VERSION ?= 1.34
bench-commands: prepare
	@tests/lab/stock-tree bookworm >/dev/null
	@tests/kube/cluster/prepare previous >/dev/null && tests/kube/cluster/prepare >/dev/null
	@[ -n "$(PROGRAMS)" ] || cargo build --locked --release --bins
	@for _ in $$(seq $(RUNS)); do \
		QUORATE_PROGRAMS=$(or $(PROGRAMS),$(CURDIR)/target/release) LAB_SUITE=commands cargo test --quiet --test lab -- $(ONLY) || exit; \
	done

# image/make.py reads the variables from its environment, where make would expand a '$' in them.
TEXTS := TRUST KEYS OUTPUT PROGRAMS GO_ROOT KUBERNETES KUBERNETES_MIRROR CRICTL_MIRROR PACKAGES HTTPS_CA MANIFEST_URL
$(foreach name,$(TEXTS),$(if $(value $(name)),$(eval override export $(name) := $$(value $(name)))))
image:
	@tests/lab/prepare --demo
	@dist/prepare --image
	@python3 -B image/make.py

image-test: prepare
	@tests/run image-boot image-update image-roll

# On another processor than arm64 both the build and the machine emulate one: half an hour the first time.
image-arm64: prepare
	@dist/prepare
	@IMAGE_ARM64=1 cargo test --test image

# Explores decisions within the wide bounds of spec/proof.md, one after the other. With SEEDS=… or SEED=… only simulated
# worlds: so many from FIRST=… on, as many as there are in HOURS=…, or one, line by line.
prove: prepare
ifeq ($(SEED)$(SEEDS)$(HOURS),)
	@for package in vrrp model master; do \
		QUORATE_PROVE=1 tests/suites/selected --profile prove --package quorate-$$package --lib explored -- --nocapture --test-threads=1 || exit; \
	done
	@QUORATE_PROVE=1 tests/suites/selected --profile prove --test proof -- --nocapture --test-threads=1
else
	@SEED="$(SEED)" EVENTS="$(EVENTS)" SEEDS="$(SEEDS)" FIRST="$(FIRST)" HOURS="$(HOURS)" \
		tests/suites/selected --profile prove --package quorate-master --lib worlds_keep_the_laws -- --nocapture
endif

# Random faults on the real masters of the lab, drawn from a seed. The page at its end is text.
MINUTES ?= 10
MASTERS ?= 3
chaos: prepare
	@cargo build --quiet --bins
	@CHAOS_MINUTES="$(MINUTES)" CHAOS_SEED="$(SEED)" CHAOS_MASTERS="$(MASTERS)" cargo test --test lab -- under_random_faults

# Plants a fault in the code, one after the other, and sees that a test fails on each. Half an hour on two cores.
prove-mutants: prepare
	@cargo test --quiet --test mutants -- --prove $(FILTER)

clean:
	cargo clean

dist:
	@dist/prepare
	@dist/make

dist-test: test-dist

download:
	@FORMAT=rpm dist/prepare --packages
	@dist/download

release-check:
	@tests/suites/release-check $(SUITES)

picture: prepare
	@dist/picture spec/demo.svg '$$ make demo' $(MAKE) --silent demo

site:
	@dist/prepare --site
	@cargo build --quiet --bins
	@dist/site

# Everything a newcomer needs, as root on Debian 12 or newer with a Rust toolchain.

.PHONY: help install demo lab check test etcd fuzz kube bench image image-test image-arm64 prove prove-mutants chaos dist dist-test picture site prepare clean

help:
	@echo "make install both programs, into ~/.cargo/bin (PREFIX=/usr/local)"
	@echo "make demo    three masters converge from one signed manifest, and lose one"
	@echo "make lab     three masters that stay: lab ssh m1, lab cut m2, lab heal, lab status, lab stop"
	@echo "make check   the short loop: format, lints, documentation, unit tests, verbs, the laws of the house"
	@echo "make test    what CI runs: 'make check', network namespaces, the main etcd faults, one lab run"
	@echo "make test-SUITE   a long suite: etcd lab (lab-core, lab-operations) servers lifecycle migration upgrade install metal boards kubernetes image-boot image-update image-roll, or all"
	@echo "make etcd    every fault with another etcd than Debian's newest (ETCD=3.7, 3.6, bookworm, trixie)"
	@echo "make fuzz    looks for inputs that reach new branches of the readers, and keeps them (SECONDS=60 for each reader)"
	@echo "make kube    build a newer Kubernetes for demo, lab and tests than the one that is fetched (once, with Go)"
	@echo "make bench   what reconcile and a failover cost, beside keepalived and the protocol's own limit"
	@echo "make image TRUST=allowed_signers   the BareOS disk image, into target/image (VERSION=1 KEYS=target/image/keys ARCHITECTURE=arm64 KUBERNETES=DIR)"
	@echo "make prove                         explore the virtual router, the turn and the first formation exhaustively, within wide bounds"
	@echo "make prove HOURS=8                 simulated worlds of masters for so long, or SEEDS=100000; SEED=… EVENTS=… lives through one again"
	@echo "make chaos MINUTES=10 SEED=7 MASTERS=5   random faults on real masters, under clients of etcd and a prober of the VIP"
	@echo "make prove-mutants                 plant faults in the decisions: does the suite find each? (FILTER=vrrp)"
	@echo "make dist                          packages, system extension and archives for x86-64 and arm64 (SIGN_KEY=~/.ssh/id_ed25519)"
	@echo "make dist-test                     install them on three masters of Debian 12 and of Debian 13"
	@echo "make picture                       draw what 'make demo' prints, into spec/demo.svg"
	@echo "make site                          the documentation as a site, into target/site"
	@echo "make image-arm64                   boot the image for arm64 on an emulated processor, as one master of three"
	@echo "make image-test                    boot it in a virtual machine: first boot, drop, update, fallback, roll"

# The packages that cargo cannot bring.
prepare:
	@tests/lab/prepare

demo lab:
	@tests/lab/start $@

# Both programs: 'quorate install' copies the VRRP daemon into images. Other systems than Linux get 'quorate' alone.
PREFIX ?= $(or $(CARGO_HOME),$(HOME)/.cargo)
PROGRAMS_HERE := quorate $(if $(filter Linux,$(shell uname)),quorate-vrrpd)
install:
	cargo build --locked --release $(PROGRAMS_HERE:%=--bin %)
	install -d "$(PREFIX)/bin"
	install $(PROGRAMS_HERE:%="$(or $(CARGO_TARGET_DIR),target)/release/%") "$(PREFIX)/bin"

check: prepare
	@SEEDS=10 tests/run check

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
	@tests/fuzz/run $(SECONDS)

# A quarter of an hour of processor time, kept outside the tree: nothing waits for it.
kube:
	@tests/kube/install --build

bench: prepare
	@tests/lab/prepare --bench
	@cargo bench

VERSION ?= 1
KEYS ?= target/image/keys
OUTPUT ?= target/image
# As 'make install' has built them. PROFILE=ship gives smaller programs, and takes ten minutes more.
PROFILE ?= release
image:
	@test -n "$(TRUST)" || { echo "make image TRUST=FILE: the allowed_signers whose keys may sign for this image"; exit 2; }
	@tests/lab/prepare --demo
	@cargo build --quiet --profile $(PROFILE) --bins
	@programs=target/$(PROFILE); test -z "$(ARCHITECTURE)" || programs="$$(dist/programs $(ARCHITECTURE))" && \
		KEYS="$(KEYS)" ARCHITECTURE="$(ARCHITECTURE)" INSTALLER=target/$(PROFILE)/quorate \
		image/build "$$programs" "$(TRUST)" "$(OUTPUT)" --image-version="$(VERSION)"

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
	@QUORATE_PROVE=1 cargo test --profile prove --package quorate-vrrp --lib explored -- --nocapture --test-threads=1
	@QUORATE_PROVE=1 cargo test --profile prove --package quorate --lib explored -- --nocapture --test-threads=1
	@QUORATE_PROVE=1 cargo test --profile prove --test proof -- --nocapture --test-threads=1
else
	@SEED="$(SEED)" EVENTS="$(EVENTS)" SEEDS="$(SEEDS)" FIRST="$(FIRST)" HOURS="$(HOURS)" \
		cargo test --profile prove --package quorate --lib worlds_keep_the_laws -- --nocapture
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

dist-test: prepare
	@dist/prepare
	@dist/test

picture: prepare
	@dist/picture spec/demo.svg '$$ make demo' $(MAKE) --silent demo

site:
	@dist/prepare --site
	@cargo build --quiet --bins
	@dist/site

# Every target creates the virtual environment that it needs. `make demo` runs a demo; `make test` runs the tests.
# `make help` prints the headings (###) and the descriptions (##).

PYTHON ?= python3
VENV   := .venv
BIN    := $(VENV)/bin
DEFAULT_BUILD  := build/default
COMPILED_BUILD := build/compiled
TESTED_BUILD   := build/compiled-for-tests
COMPILED_SIM   := build/sim
NEWEST_PYTHON  := build/python-3.15
PROTOC         := build/protoc
SITE_TOOLS     := build/mkdocs
HELM           := build/helm
KUBERNETES     := build/kubernetes
BIOME          := npx --yes @biomejs/biome@2.6.11
PLAYWRIGHT     := playwright==1.66.1
IS_SUPPORTED   := -c 'import sys; sys.exit(sys.version_info < (3, 11) and "Blumfeld needs Python 3.11 or newer, but " \
	+ sys.executable + " is " + sys.version.split()[0] + "; name a newer one, for example: make demo PYTHON=python3.13")'
PACKAGES := blumfeld broker cli client cluster controller node testkit tools
SOURCES := $(shell find $(PACKAGES) -name '*.py' -o -name '*.[ch]' -o -path '*/static/*')
# Benchmarks measure what users install.
MEASURED := $(if $(COMPILED),$(COMPILED_BUILD),$(DEFAULT_BUILD))
OLD_BUILD := $(MEASURED)-$(if $(OLD),$(shell git rev-parse --short --verify --quiet '$(OLD)^{commit}'))
MEASURE  := BENCH_COMMAND=$(abspath $(MEASURED))/bin/blumfeld $(BIN)/python
WITH_HELM := PATH="$$PATH:$(abspath $(HELM))/bin"
WITH_KUBERNETES := PATH="$(subst $() ,:,$(abspath $(BIN) $(addprefix $(KUBERNETES)/,bin debian/usr/bin debian/usr/sbin))):$$PATH"
NEEDS_MICROMAMBA = command -v micromamba >/dev/null || { echo "install micromamba, which fetches the programs for $(@D)"; exit 1; }
# Runs the pieces of tests/levels.py with the given names or levels.
RUN      := $(BIN)/python -m tests.run_levels

# Many images set this. Every process would then compile the tests, or an installed release, again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help

### Every day
.PHONY: demo test check lint units promises format docs clean help

## start three nodes, kill a leader under load, and check that nothing is lost
demo: $(VENV)/runtime
	@$(BIN)/blumfeld demo

## the quick unit tests, and the README's promises on real nodes; needs only Python
test: $(VENV)/development
	@$(RUN) quick

## lint, type checks, structure checks and the quick unit tests
check: lint units

lint: $(VENV)/development
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy

units: $(VENV)/development
	@$(RUN) server-units other-units

promises: $(VENV)/development
	@$(RUN) promises

## format the code
format: $(VENV)/development
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .
	if command -v npx >/dev/null; then $(BIOME) check --write; fi

## regenerate the pages about commands, settings, APIs and the Python client
docs: $(VENV)/development
	$(BIN)/python -m docs.generate

## remove the virtual environment and test artifacts
clean:
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis build *.egg-info cluster/*/*.so

## list the targets
help:
	@awk -F: '/^### / { print "\n" substr($$0, 5) } text { printf "  %-21s%s\n", $$1, text; text = "" } \
		/^## / { text = substr($$0, 4) }' $(MAKEFILE_LIST)

### More tests
.PHONY: gate test-all test-long test-long-timed test-long-untimed e2e console package test-compiled
.PHONY: newest-applications fuzz sanitize coverage soak chaos chaos-smoke interop same-faults kafka-tests compose chart helm
.PHONY: compare-release

# A missing client or right then fails its piece, instead of skipping tests.
gate test-all: export CI := true
## what .ci/run checks after `make test`
gate: $(VENV)/development
	@$(RUN) gate

## every piece of tests/levels.py, in hours; PICK='other-e2e chaos' for some, LEVEL=gate with fewer examples
test-all: $(VENV)/development
	@$(RUN) --level $(or $(LEVEL),all) $(or $(PICK),quick gate all)

## the unit tests and end-to-end tests that `make test` leaves out
test-long: test-long-timed test-long-untimed

test-long-timed: $(VENV)/development
	@$(RUN) --level all main-e2e older-upgrades tools-e2e other-e2e long-units

test-long-untimed: $(VENV)/development
	@$(RUN) --level all untimed-units

## all end-to-end tests, with real processes, real clients and killed nodes
e2e: $(VENV)/development
	@$(RUN) promises main-e2e older-upgrades tools-e2e other-e2e

## test the console and the site in Chromium (needs Node.js, chromium); PICTURE=1 renews docs/console.png
console: $(VENV)/development site
	$(BIOME) ci
	@$(BIN)/pip install --quiet --disable-pip-version-check -c constraints.txt $(PLAYWRIGHT)
	$(if $(PICTURE),CONSOLE_PICTURE=docs/console.png) $(BIN)/pytest tests/console

## test the installed package for name collisions, and with the oldest supported libraries
package: $(VENV)/development
	$(BIN)/pytest tests/package

## unit tests and simulated clusters with the compiled build
test-compiled: $(VENV)/development $(TESTED_BUILD)/ready
	$(BIN)/pytest tests/compiled

## generated applications of the client on the newest Python (needs micromamba); SEED=n COUNT=n
newest-applications: $(NEWEST_PYTHON)/ready
	PYTHONHASHSEED=0 $(NEWEST_PYTHON)/bin/python -m tests.sim.applications $(or $(SEED),0) $(or $(COUNT),28)

## run the property tests with new examples for FOR=n minutes
fuzz: $(VENV)/development
	@end=$$(($$(date +%s) + 60 * $(or $(FOR),5))); while [ $$(date +%s) -lt $$end ]; do \
		$(BIN)/pytest -n auto -m hypothesis --hypothesis-profile fuzz tests/unit || exit 1; done

## the tests of the C modules under AddressSanitizer and UBSan (Linux, gcc); FUZZ=1 uses new examples
sanitize: $(VENV)/development
	tests/sanitize.sh $(BIN) $(if $(FUZZ),--hypothesis-profile fuzz)

## branch coverage of the unit tests; PICK=tests/unit/broker/log for some of them
coverage: $(VENV)/development
	$(BIN)/coverage run -m pytest $(or $(PICK),tests/unit)
	$(BIN)/coverage report --skip-covered --show-missing

## new clients, groups, topics and users, and killed nodes, for MINUTES=n; fails if a record is lost or a process grows (Linux)
soak: $(VENV)/development
	$(BIN)/python -m tests.soak --minutes $(or $(MINUTES),60)

## real nodes, networks, disks and clocks under faults (Linux, root); SEED=n for one schedule
chaos: $(VENV)/development
	$(if $(SEED),$(BIN)/python -m tests.chaos --seed $(SEED),$(BIN)/pytest -rs tests/chaos)

## the subset of the chaos tests that runs for every change
chaos-smoke: $(VENV)/development
	$(BIN)/pytest -rs tests/chaos -m smoke

## test with clients in other languages, Kafka's tools, Streams and Connect; installs what it needs
interop: $(VENV)/development
	tests/interop/install.sh --all
	$(BIN)/pytest -n 3 --dist loadfile --durations 10 $(if $(PICK),-m '$(PICK)') tests/interop

## take all clients through the states in which we differ from Apache Kafka, and compare
same-faults: $(VENV)/development
	tests/interop/install.sh --all
	$(BIN)/pytest -m long tests/interop/test_same_faults.py tests/interop/test_forgotten_producers.py

## Apache Kafka's own integration tests, in over an hour (Linux, JDK 17, Maven); PICK=regex JOBS=n AGAIN=unexpected
kafka-tests: $(VENV)/development
	@$(BIN)/python -m tests.kafka_suite --pick='$(value PICK)' $(if $(JOBS),--jobs $(JOBS)) $(if $(AGAIN),--again $(AGAIN))

## report what differs from the last release, in under 15 minutes (Linux, root); OLD=commit NEW=commit PICK=work
compare-release: $(VENV)/development
	@$(BIN)/python -m tests.compare_release $(if $(OLD),--old $(OLD)) $(if $(NEW),--new $(NEW)) $(if $(PICK),--pick $(PICK))

## docker-compose: three containers, one killed under load; Testcontainers; PICK=java COMPILED=1
compose: $(VENV)/development
	PYTHON=$(BIN)/python BLUMFELD_COMPILE=$(if $(COMPILED),1,0) deploy/test-compose.sh

## lint and render the Helm chart (needs helm or micromamba)
chart: $(VENV)/development $(HELM)/ready
	$(WITH_HELM) $(BIN)/pytest tests/helm/test_chart.py

## run the chart on a rootless kubelet, with failures (root on Debian, micromamba); PICK=secured IMAGE_PYTHON=python3
helm: $(VENV)/development $(KUBERNETES)/ready
	IMAGE_PYTHON=$$(command -v $(or $(IMAGE_PYTHON),$(BIN)/python)) && \
		$(WITH_KUBERNETES) tests/helm/build-images.sh $(KUBERNETES)/images.tar "$$IMAGE_PYTHON"
	$(WITH_KUBERNETES) HELM_TEST_IMAGES=$(abspath $(KUBERNETES))/images.tar $(BIN)/python -m tests.helm.namespaces build/helm-test \
		-rPs -o faulthandler_timeout=2700 $(if $(PICK),-k '$(PICK)') tests/helm/test_cluster.py

### Simulation
.PHONY: sim new-seeds new-outages mutants entered

SIMULATE := PYTHONHASHSEED=0 "$(CURDIR)/$(BIN)/python" -m tests.sim
TRACES := $(SIMULATE) --count 6 --duration 15 --no-shrink | grep -oE '[0-9]+ steps, .*'
# Run one seed, a number of simulated hours, or the first 200 seeds.
SIM_OPTIONS := $(if $(WORKLOAD),--workload $(WORKLOAD)) $(if $(STORAGE),--storage) $(if $(DIFFERING),--differing) \
	$(if $(LASTING),--lasting) $(if $(SCHEDULE),--schedule "$(abspath $(SCHEDULE))") $(if $(DURATION),--duration $(DURATION))
SIM = $(if $(HOURS),--hours $(HOURS) $(SIM_OPTIONS),$(if $(SEED),--verbose \
	--seed $(SEED) --count $(or $(COUNT),1) $(SIM_OPTIONS),--count $(or $(COUNT),200) --duration $(or $(DURATION),15)))

## simulated clusters under faults; SEED=n replays one, HOURS=h runs until long_runs.tsv has h hours, JOBS=n COMPILED=1
sim: $(VENV)/development $(if $(COMPILED),$(COMPILED_SIM)/ready)
	@$(if $(COMPILED),cd $(COMPILED_SIM) &&) $(SIMULATE) --jobs $(or $(JOBS),1) $(SIM)
	@$(if $(HOURS)$(SEED),,$(BIN)/pytest -n $(or $(JOBS),1) tests/sim)

# Each day has seeds and outages of its own, so that `make test-all` does not repeat itself. DAY=n repeats a day.
DAY ?= $(shell echo $$(($$(date +%s) / 86400)))

## simulate the 500 seeds of today; COUNT=n JOBS=n DAY=n
new-seeds: $(VENV)/development
	$(SIMULATE) --jobs $(or $(JOBS),1) --seed $(DAY)000 --count $(or $(COUNT),500) $(SIM_OPTIONS)

## simulate the 200 outages of today; COUNT=n JOBS=n DAY=n
new-outages: $(VENV)/development
	BLUMFELD_FIRST_OUTAGE=$$(($(DAY) * 200)) BLUMFELD_OUTAGES=$(or $(COUNT),200) \
		$(BIN)/pytest -n $(or $(JOBS),1) tests/sim/replication/test_guarantees.py -k test_no_outage

## break one rule at a time and show which check of the gate detects it; PICK=name
mutants: $(VENV)/development
	@PYTHONHASHSEED=0 BLUMFELD_TEST_LEVEL=gate $(BIN)/python -m tests.sim.mutation.mutants $(PICK)

## the share of each package's functions that the gate's generated tests enter
entered: $(VENV)/development
	@PYTHONHASHSEED=0 BLUMFELD_TEST_LEVEL=gate $(BIN)/python -m tests.entered

### Benchmarks
.PHONY: bench bench-counts bench-smoke bench-tiered profile

## compare with Apache Kafka; QUICK=1, PICK=app,latency ROUNDS=n DURATION=s WARM_UP=s ONLY=blumfeld OLD=commit ADD=1 COMPILED=1 PAGE=1
bench: $(VENV)/development $(if $(PAGE),,$(MEASURED)/ready $(if $(OLD),$(OLD_BUILD)/ready))
	@$(MEASURE) bench/compare.py $(if $(QUICK),--quick) $(if $(PICK),--pick $(PICK)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(DURATION),--duration $(DURATION)) $(if $(WARM_UP),--warm-up $(WARM_UP)) \
		$(if $(OLD),--beside $(abspath $(OLD_BUILD))/bin/blumfeld) $(if $(ONLY),--only $(ONLY)) $(if $(ADD),--add) $(if $(PAGE),--page)

## system calls for each operation, beside nodes without logic (needs perf and root); PICK=whole COMPILED=1
bench-counts: $(VENV)/development $(MEASURED)/ready
	@$(MEASURE) bench/counts.py $(if $(PICK),--pick $(PICK))

## a quick throughput measurement; COMPILED=1
bench-smoke: $(VENV)/development $(MEASURED)/ready
	@$(MEASURE) bench/smoke.py

## tiered storage; PICK='write --duration 60 replay distant recover age' COMPILED=1
bench-tiered: $(VENV)/development $(MEASURED)/ready
	@tests/interop/install.sh
	@$(MEASURED)/bin/pip install --quiet --disable-pip-version-check obstore
	@PYTHONPATH=. $(MEASURE) bench/tiered.py $(or $(PICK),write replay distant recover age)

# Several of these measure code that they import, so all run the tuned build in $(VENV).
BENCH_SCRIPTS := bench-brokers bench-clients bench-faults bench-rest-proxy bench-scale bench-search bench-suites bench-transports bench-worker
.PHONY: $(BENCH_SCRIPTS)
## one broker on a machine beside two
bench-brokers:
## the Python client beside three others; OPTIONS=--help
bench-clients:
## the pause of writes after each fault, beside Apache Kafka; OPTIONS=--help
bench-faults:
## writes through the REST proxy; OPTIONS=seconds
bench-rest-proxy:
## the capacity of a node, a cluster and a controller; OPTIONS=--help
bench-scale:
## the filters of `blumfeld consume` and of the console; OPTIONS=records
bench-search:
## suites of 50 ordinary tests, beside Apache Kafka and a mock; OPTIONS='--only blumfeld'
bench-suites:
## our HTTP/2 between nodes beside grpcio; OPTIONS=--help
bench-transports:
## Consumer.run beside pyrallel-consumer; OPTIONS=--help
bench-worker:
$(BENCH_SCRIPTS): bench-%: $(VENV)/development
	@$(BIN)/python bench/$(subst -,_,$*).py $(OPTIONS)

## CPU profile of the compiled build (needs perf and root); PICK=app-2
profile: $(VENV)/development $(COMPILED_BUILD)/ready
	@BENCH_COMMAND=$(abspath $(COMPILED_BUILD))/bin/blumfeld $(BIN)/python bench/profiles.py $(if $(PICK),--pick $(PICK))

### Builds and generated files
.PHONY: compiled release manifest proto site lock

## install the compiled build in its own environment (needs a C compiler and Python headers)
compiled: $(COMPILED_BUILD)/ready
	@echo "it is $(abspath $(COMPILED_BUILD))/bin/blumfeld"

## build the source package, the wheel and the image, and run the demo with each; PICK=packages
release:
	PYTHON=$(PYTHON) deploy/release.sh $(PICK)

## render the chart's defaults into deploy/kubernetes.yaml
manifest: $(HELM)/ready
	@{ sed '/^---/,$$d' deploy/kubernetes.yaml && $(WITH_HELM) helm template blumfeld deploy/chart --no-hooks; } > build/kubernetes.yaml
	mv build/kubernetes.yaml deploy/kubernetes.yaml

## generate cluster/rpc from proto/
proto: $(PROTOC)/ready
	@# Use the installed paths as file names, because protobuf has one registry of file names for all libraries.
	$(PROTOC)/bin/python -m grpc_tools.protoc -I blumfeld/cluster/rpc=proto --python_out=$(PROTOC) --pyi_out=$(PROTOC) \
		$(patsubst proto/%,blumfeld/cluster/rpc/%,$(wildcard proto/*.proto))
	mv $(PROTOC)/blumfeld/cluster/rpc/* cluster/rpc/

## build the manual as a site with search in build/site, and check its links
site: $(SITE_TOOLS)/ready
	$(SITE_TOOLS)/bin/mkdocs build --strict

## pin the newest versions of all dependencies in constraints.txt
lock:
	@$(PYTHON) -m venv --clear build/lock
	@build/lock/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	@{ echo "# The versions that the tests and the image use. Written by: make lock"; \
		build/lock/bin/pip freeze --exclude blumfeld; } > constraints.txt

# The environments and programs that the targets above need.

BUILD_INPUTS := pyproject.toml setup.py $(wildcard cluster/*.h cluster/*/*.[ch])

# Also replaces an environment that an old Python has left, such as the 3.9 of macOS.
CREATE_VENV = $(BIN)/python $(IS_SUPPORTED) 2>/dev/null || { $(PYTHON) $(IS_SUPPORTED) && $(PYTHON) -m venv --clear $(VENV); }
PIP_INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check

# $(call install,ARGUMENTS OF PIP)
define install
	@$(PIP_INSTALL) $(1)
	@$(BIN)/python -m compileall -q -j 0 $(PACKAGES)
	@touch $(VENV)/runtime $@
endef

$(VENV)/runtime: $(BUILD_INPUTS)
	@echo "installing blumfeld into $(VENV) ..."
	@$(CREATE_VENV)
	$(call install,-e .)

$(VENV)/development: $(BUILD_INPUTS) constraints.txt
	@echo "installing blumfeld and the tools of development into $(VENV) ..."
	@$(CREATE_VENV)
	@# pip uses one processor. The next step installs, or reports, whatever has failed here, and what only some Pythons get.
	@grep == constraints.txt | grep -vE '^(aiokafka|google-re2|lz4|zstandard)=' \
		| xargs -P 2 -n 45 $(PIP_INSTALL) --no-compile --no-deps >/dev/null 2>&1 || true
	$(call install,--no-compile -c constraints.txt -e '.[dev]')

$(DEFAULT_BUILD)/ready: pyproject.toml setup.py $(SOURCES)
	@rm -rf $(DEFAULT_BUILD)
	@$(PYTHON) -m venv $(DEFAULT_BUILD)
	@echo "installing into $(DEFAULT_BUILD) ..."
	@BLUMFELD_COMPILE= $(DEFAULT_BUILD)/bin/pip install --quiet --disable-pip-version-check .
	@touch $@

$(OLD_BUILD)/ready:
	@git cat-file -e '$(OLD)^{commit}'
	@rm -rf $(@D)
	@$(PYTHON) -m venv $(@D)
	@echo "installing $(OLD) into $(@D) ..."
	@git archive --output $(@D)/source.tar.gz $(OLD)
	@BLUMFELD_COMPILE=$(if $(COMPILED),1) $(@D)/bin/pip install --quiet --disable-pip-version-check $(@D)/source.tar.gz
	@touch $@

# The tests check the C that mypyc writes. Optimizing that C takes most of the time of a build.
$(TESTED_BUILD)/ready: export MYPYC_OPT_LEVEL := 0
$(COMPILED_BUILD)/ready $(TESTED_BUILD)/ready: pyproject.toml setup.py $(SOURCES)
	@rm -rf $(@D)
	@$(PYTHON) -m venv $(@D)
	@echo "compiling, and installing into $(@D), in one to two minutes ..."
	@BLUMFELD_COMPILE=1 $(@D)/bin/pip install --quiet --disable-pip-version-check .
	@touch $@

# The compiled simulation is used only if sample seeds take the same steps in it as in plain Python.
$(COMPILED_SIM)/ready: $(VENV)/development $(SOURCES) $(wildcard tests/sim/*.py tests/sim/*/*.py)
	@rm -rf $(COMPILED_SIM)
	@echo "compiling the simulation into $(COMPILED_SIM), in two to three minutes ..."
	@$(BIN)/python -m tests.sim.compile $(COMPILED_SIM)
	@$(TRACES) > $(COMPILED_SIM)/traces
	@cd $(COMPILED_SIM) && $(TRACES) | diff traces -
	@touch $@

# Generated code needs a protobuf at least as new as its generator, so we use an old generator (protoc 25.1). It has its
# own environment, because it would force an old protobuf on $(VENV). It has wheels for Python 3.11 and 3.12.
$(PROTOC)/ready: Makefile
	@$(PYTHON) -m venv $(PROTOC)
	@$(PROTOC)/bin/pip install --quiet --disable-pip-version-check grpcio-tools==1.62.3
	@touch $@

$(SITE_TOOLS)/ready: Makefile
	@$(PYTHON) -m venv $(SITE_TOOLS)
	@$(SITE_TOOLS)/bin/pip install --quiet --disable-pip-version-check mkdocs==1.6.1 mkdocs-material==9.8.3
	@touch $@

# A helm that is on the PATH is used as it is.
$(HELM)/ready:
	@command -v helm >/dev/null || { $(NEEDS_MICROMAMBA); micromamba create -y -q -p $(abspath $(HELM)) -c conda-forge kubernetes-helm; }
	@mkdir -p $(HELM) && touch $@

# Debian's packages are only unpacked, so that no service is installed.
$(KUBERNETES)/ready: tests/helm/build-images.sh
	@$(NEEDS_MICROMAMBA)
	@rm -rf $(@D)
	@micromamba create -y -q -p $(abspath $(@D)) -c conda-forge kubernetes-node kubernetes-server kubernetes-client etcd 'kubernetes-helm>=4'
	@cd $(@D) && apt-get update -qq && apt-get download -qq containerd containernetworking-plugins docker.io runc && \
		for package in *.deb; do dpkg -x $$package debian && rm $$package || exit 1; done
	@touch $@

$(NEWEST_PYTHON)/ready: pyproject.toml constraints.txt | $(VENV)/development
	@$(NEEDS_MICROMAMBA)
	@rm -rf $(@D)
	@micromamba create -y -q -p $(abspath $(@D)) -c conda-forge $(subst -,=,$(notdir $(@D))) pip
	@$(BIN)/python -c 'import tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["project"]["dependencies"], sep="\n")' > $(@D)/requirements.txt
	@$(@D)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile -c constraints.txt -r $(@D)/requirements.txt anyio mypy_extensions
	@touch $@

# Every target creates the virtual environment that it needs. `make demo` runs a demo; `make test` runs the tests.

PYTHON ?= python3
VENV   := .venv
BIN    := $(VENV)/bin
DEFAULT_BUILD  := build/default
COMPILED_BUILD := build/compiled
TESTED_BUILD   := build/compiled-for-tests
COMPILED_SIM   := build/sim
SANITIZED      := build/sanitized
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
MEASURE  := BENCH_COMMAND=$(abspath $(MEASURED))/bin/blumfeld $(BIN)/python
WITH_HELM := PATH="$$PATH:$(abspath $(HELM))/bin"
NEEDS_MICROMAMBA = command -v micromamba >/dev/null || { echo "install micromamba, which fetches the programs for $(@D)"; exit 1; }
# Runs the pieces of tests/levels.py with the given names or levels.
RUN      := $(BIN)/python -m tests.run_levels

# Many images set this. Every process would then compile the tests, or an installed release, again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.PHONY: help demo check test gate test-all entered test-long console package compiled test-compiled fuzz sanitize sim new-seeds new-outages mutants soak e2e chaos chaos-smoke interop same-faults compose chart release manifest helm bench bench-counts bench-smoke bench-tiered profile proto docs site coverage lock format clean

help:            ## list the targets
	@grep -hE '^[a-z0-9-]+: .*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z0-9-]+):.*## /\1\t/' | expand -t 18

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
	@# pip uses one processor. The next step installs, or reports, whatever has failed here, and RE2 where it has a wheel.
	@grep == constraints.txt | grep -v google-re2 | xargs -P 2 -n 45 $(PIP_INSTALL) --no-compile --no-deps >/dev/null 2>&1 || true
	$(call install,--no-compile -c constraints.txt -e '.[dev]')

$(DEFAULT_BUILD)/ready: pyproject.toml setup.py $(SOURCES)
	@rm -rf $(DEFAULT_BUILD)
	@$(PYTHON) -m venv $(DEFAULT_BUILD)
	@echo "installing into $(DEFAULT_BUILD) ..."
	@BLUMFELD_COMPILE= $(DEFAULT_BUILD)/bin/pip install --quiet --disable-pip-version-check .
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
$(COMPILED_SIM)/ready: $(VENV)/development $(SOURCES) $(wildcard tests/sim/*.py)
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

$(SITE_TOOLS)/ready:
	@$(PYTHON) -m venv $(SITE_TOOLS)
	@$(SITE_TOOLS)/bin/pip install --quiet --disable-pip-version-check mkdocs==1.6.1
	@touch $@

# A helm that is on the PATH is used as it is.
$(HELM)/ready:
	@command -v helm >/dev/null || { $(NEEDS_MICROMAMBA); micromamba create -y -q -p $(abspath $(HELM)) -c conda-forge kubernetes-helm; }
	@mkdir -p $(HELM) && touch $@

$(KUBERNETES)/ready:
	@$(NEEDS_MICROMAMBA)
	@micromamba create -y -q -p $(abspath $(KUBERNETES)) -c conda-forge kubernetes-server kubernetes-client etcd 'kubernetes-helm>=4'
	@touch $@

demo: $(VENV)/runtime          ## start three nodes, kill a leader under load, and check that nothing is lost
	@$(BIN)/blumfeld demo

check: lint units              ## lint, type checks, structure checks and the quick unit tests

test: $(VENV)/development      ## the quick unit tests, and the README's promises on real nodes; needs only Python
	@$(RUN) quick

# A missing client or right then fails its piece, instead of skipping tests.
gate test-all: export CI := true
gate: $(VENV)/development      ## what .ci/run checks after `make test`
	@$(RUN) gate

test-all: $(VENV)/development  ## every piece of tests/levels.py, in hours; PICK='other-e2e chaos' for some, LEVEL=gate with fewer examples
	@$(RUN) --level $(or $(LEVEL),all) $(or $(PICK),quick gate all)

.PHONY: lint units promises
lint: $(VENV)/development
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy

units: $(VENV)/development
	@$(RUN) server-units other-units

promises: $(VENV)/development
	@$(RUN) promises

.PHONY: test-long-timed test-long-untimed
test-long: test-long-timed test-long-untimed ## the unit tests and end-to-end tests that `make test` leaves out

test-long-timed: $(VENV)/development
	@$(RUN) --level all main-e2e older-upgrades tools-e2e other-e2e long-units

test-long-untimed: $(VENV)/development
	@$(RUN) --level all untimed-units

e2e: $(VENV)/development       ## all end-to-end tests, with real processes, real clients and killed nodes
	@$(RUN) promises main-e2e older-upgrades tools-e2e other-e2e

console: $(VENV)/development   ## lint the console's page and test it in Chromium (needs Node.js, chromium); PICTURE=1 renews docs/console.png
	$(BIOME) ci
	@$(BIN)/pip install --quiet --disable-pip-version-check -c constraints.txt $(PLAYWRIGHT)
	$(if $(PICTURE),CONSOLE_PICTURE=docs/console.png) $(BIN)/pytest tests/console

package: $(VENV)/development   ## test the installed package for name collisions, and with the oldest supported libraries
	$(BIN)/pytest tests/package

compiled: $(COMPILED_BUILD)/ready ## install the compiled build in its own environment (needs a C compiler and Python headers)
	@echo "it is $(abspath $(COMPILED_BUILD))/bin/blumfeld"

test-compiled: $(VENV)/development $(TESTED_BUILD)/ready ## unit tests and simulated clusters with the compiled build
	$(BIN)/pytest tests/compiled

fuzz: $(VENV)/development      ## run the property tests with new examples for FOR=n minutes
	@end=$$(($$(date +%s) + 60 * $(or $(FOR),5))); while [ $$(date +%s) -lt $$end ]; do \
		$(BIN)/pytest -n auto -m hypothesis --hypothesis-profile fuzz tests/unit || exit 1; done

sanitize: $(VENV)/development  ## the tests of the C modules under AddressSanitizer and UBSan (Linux, gcc); FUZZ=1 uses new examples
	@rm -rf $(SANITIZED) && mkdir -p $(SANITIZED) && cp -r cluster $(SANITIZED) && rm -f $(SANITIZED)/cluster/*/*.so
	@for source in $(SANITIZED)/cluster/*/*.c; do gcc -g -O1 -Wall -shared -fPIC -fsanitize=address,undefined -fno-sanitize-recover=all \
		-I "$$($(BIN)/python -c 'import sysconfig; print(sysconfig.get_path("include"))')" $$source -o $${source%.c}.so || exit 1; done
	LD_PRELOAD=$$(gcc -print-file-name=libasan.so) ASAN_OPTIONS=detect_leaks=0:malloc_context_size=0 PYTHONMALLOC=malloc PYTHONPATH=$(abspath $(SANITIZED)) \
		$(BIN)/pytest -s --import-mode=append $(if $(FUZZ),--hypothesis-profile fuzz) tests/unit/cluster/wire/test_layouts.py \
		$(addprefix tests/unit/cluster/records/test_,batch.py codec.py survey.py) tests/unit/broker/log/cleaner/test_offset_map.py

sim: $(VENV)/development $(if $(COMPILED),$(COMPILED_SIM)/ready) ## simulated clusters under faults; SEED=n replays one, HOURS=h runs until the ledger has h hours, JOBS=n COMPILED=1
	@$(if $(COMPILED),cd $(COMPILED_SIM) &&) $(SIMULATE) --jobs $(or $(JOBS),1) $(SIM)
	@$(if $(HOURS)$(SEED),,$(BIN)/pytest -n $(or $(JOBS),1) tests/sim)

SIMULATE := PYTHONHASHSEED=0 "$(CURDIR)/$(BIN)/python" -m tests.sim
TRACES := $(SIMULATE) --count 6 --duration 15 --no-shrink | grep -oE '[0-9]+ steps, .*'
# Run one seed, a number of simulated hours, or the first 200 seeds.
SIM_OPTIONS := $(if $(WORKLOAD),--workload $(WORKLOAD)) $(if $(STORAGE),--storage) $(if $(DIFFERING),--differing) $(if $(LASTING),--lasting) $(if $(SCHEDULE),--schedule "$(abspath $(SCHEDULE))") $(if $(DURATION),--duration $(DURATION))
SIM = $(if $(HOURS),--hours $(HOURS) $(SIM_OPTIONS),$(if $(SEED),--verbose \
	--seed $(SEED) --count $(or $(COUNT),1) $(SIM_OPTIONS),--count $(or $(COUNT),200) --duration $(or $(DURATION),15)))

# Each day has seeds and outages of its own, so that the nightly job does not repeat itself. DAY=n repeats a day.
DAY ?= $(shell echo $$(($$(date +%s) / 86400)))

new-seeds: $(VENV)/development ## simulate the 500 seeds of today; COUNT=n JOBS=n DAY=n
	$(SIMULATE) --jobs $(or $(JOBS),1) --seed $(DAY)000 --count $(or $(COUNT),500) $(SIM_OPTIONS)

new-outages: $(VENV)/development ## simulate the 200 outages of today; COUNT=n JOBS=n DAY=n
	BLUMFELD_FIRST_OUTAGE=$$(($(DAY) * 200)) BLUMFELD_OUTAGES=$(or $(COUNT),200) \
		$(BIN)/pytest -n $(or $(JOBS),1) tests/sim/test_guarantees.py -k test_no_outage

NEWEST_PYTHON := build/python-3.15
$(NEWEST_PYTHON)/ready: pyproject.toml constraints.txt | $(VENV)/development
	@$(NEEDS_MICROMAMBA)
	@rm -rf $(@D)
	@micromamba create -y -q -p $(abspath $(@D)) -c conda-forge $(subst -,=,$(notdir $(@D))) pip
	@$(BIN)/python -c 'import tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["project"]["dependencies"], sep="\n")' > $(@D)/requirements.txt
	@$(@D)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile -c constraints.txt -r $(@D)/requirements.txt anyio mypy_extensions
	@touch $@

.PHONY: newest-applications
newest-applications: $(NEWEST_PYTHON)/ready ## generated applications of the client on the newest Python (needs micromamba); SEED=n COUNT=n
	PYTHONHASHSEED=0 $(NEWEST_PYTHON)/bin/python -m tests.sim.applications $(or $(SEED),0) $(or $(COUNT),28)

mutants: $(VENV)/development   ## break one rule at a time and show which check of the gate detects it; PICK=name
	@PYTHONHASHSEED=0 BLUMFELD_TEST_LEVEL=gate $(BIN)/python -m tests.sim.mutants $(PICK)

entered: $(VENV)/development   ## the share of each package's functions that the gate's generated tests enter
	@PYTHONHASHSEED=0 BLUMFELD_TEST_LEVEL=gate $(BIN)/python -m tests.entered

soak: $(VENV)/development      ## ever new clients, groups, topics and users for MINUTES=n; fails if a node or a server still grows (Linux)
	$(BIN)/python -m tests.soak --minutes $(or $(MINUTES),60)

chaos: $(VENV)/development     ## real nodes, networks, disks and clocks under faults (Linux, root); SEED=n for one schedule
	$(if $(SEED),$(BIN)/python -m tests.chaos --seed $(SEED),$(BIN)/pytest -rs tests/chaos)

chaos-smoke: $(VENV)/development ## the subset of the chaos tests that runs for every change
	$(BIN)/pytest -rs tests/chaos -m smoke

interop: $(VENV)/development   ## test with clients in other languages, Kafka's tools, Streams and Connect; installs what it needs
	tests/interop/install.sh
	$(BIN)/pytest -n 3 --dist loadfile --durations 10 $(if $(PICK),-m '$(PICK)') tests/interop

same-faults: $(VENV)/development ## take all clients through the states in which we differ from Apache Kafka, and compare
	tests/interop/install.sh
	$(BIN)/pytest -m long tests/interop/test_same_faults.py

compose: $(VENV)/development   ## docker-compose: three containers, one killed under load; Testcontainers; PICK=java COMPILED=1
	PYTHON=$(BIN)/python BLUMFELD_COMPILE=$(if $(COMPILED),1,0) deploy/test-compose.sh

chart: $(VENV)/development $(HELM)/ready ## lint and render the Helm chart (needs helm or micromamba)
	$(WITH_HELM) $(BIN)/pytest tests/helm/test_chart.py

release:                       ## build the source package, the wheel and the image, and run the demo with each; PICK=packages
	PYTHON=$(PYTHON) deploy/release.sh $(PICK)

manifest: $(HELM)/ready        ## render the chart's defaults into deploy/kubernetes.yaml
	@{ sed '/^---/,$$d' deploy/kubernetes.yaml && $(WITH_HELM) helm template blumfeld deploy/chart --no-hooks; } > build/kubernetes.yaml
	mv build/kubernetes.yaml deploy/kubernetes.yaml

helm: $(VENV)/development $(DEFAULT_BUILD)/ready $(KUBERNETES)/ready ## install, upgrade and resize the chart in a real API server (Linux, micromamba); PICK=secured
	PATH="$(abspath $(DEFAULT_BUILD))/bin:$(abspath $(KUBERNETES))/bin:$$PATH" HELM_TEST_NAMESPACES=1 PYTEST_ADDOPTS='-o faulthandler_timeout=2700' \
		unshare --map-root-user --net --mount $(BIN)/pytest -rP --basetemp=build/helm-test $(if $(PICK),-k '$(PICK)') tests/helm/test_cluster.py

bench: $(VENV)/development $(if $(PAGE),,$(MEASURED)/ready) ## compare with Apache Kafka; QUICK=1, PICK=app,latency ROUNDS=n DURATION=s WARM_UP=s ONLY=blumfeld ADD=1 COMPILED=1 PAGE=1
	@$(MEASURE) bench/compare.py $(if $(QUICK),--quick) $(if $(PICK),--pick $(PICK)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(DURATION),--duration $(DURATION)) $(if $(WARM_UP),--warm-up $(WARM_UP)) $(if $(ONLY),--only $(ONLY)) $(if $(ADD),--add) $(if $(PAGE),--page)

bench-counts: $(VENV)/development $(MEASURED)/ready ## system calls for each operation, beside nodes without logic (needs perf and root); PICK=whole COMPILED=1
	@$(MEASURE) bench/counts.py $(if $(PICK),--pick $(PICK))

bench-smoke: $(VENV)/development $(MEASURED)/ready ## a quick throughput measurement; COMPILED=1
	@$(MEASURE) bench/smoke.py

bench-tiered: $(VENV)/development $(MEASURED)/ready ## tiered storage; PICK='write --duration 60 replay distant recover age' COMPILED=1
	@tests/interop/install.sh
	@$(MEASURED)/bin/pip install --quiet --disable-pip-version-check obstore
	@PYTHONPATH=. $(MEASURE) bench/tiered.py $(or $(PICK),write replay distant recover age)

# Several of these measure code that they import, so all run the tuned build in $(VENV).
BENCH_SCRIPTS := bench-brokers bench-clients bench-faults bench-rest-proxy bench-scale bench-search bench-suites bench-transports
.PHONY: $(BENCH_SCRIPTS)
bench-brokers:                 ## one broker on a machine beside two
bench-clients:                 ## the Python client beside three others; OPTIONS=--help
bench-faults:                  ## the pause of writes after each fault, beside Apache Kafka; OPTIONS=--help
bench-rest-proxy:              ## writes through the REST proxy; OPTIONS=seconds
bench-scale:                   ## the capacity of a node, a cluster and a controller; OPTIONS=--help
bench-search:                  ## the filters of `blumfeld consume` and of the console; OPTIONS=records
bench-transports:              ## our HTTP/2 between nodes beside grpcio; OPTIONS=--help
bench-suites:                  ## suites of 50 ordinary tests, beside Apache Kafka and a mock; OPTIONS='--only blumfeld'
$(BENCH_SCRIPTS): bench-%: $(VENV)/development
	@$(BIN)/python bench/$(subst -,_,$*).py $(OPTIONS)

profile: $(VENV)/development $(COMPILED_BUILD)/ready ## CPU profile of the compiled build (needs perf and root); PICK=app-2
	@BENCH_COMMAND=$(abspath $(COMPILED_BUILD))/bin/blumfeld $(BIN)/python bench/profiles.py $(if $(PICK),--pick $(PICK))

proto: $(PROTOC)/ready         ## generate cluster/rpc from proto/
	@# Use the installed paths as file names, because protobuf has one registry of file names for all libraries.
	$(PROTOC)/bin/python -m grpc_tools.protoc -I blumfeld/cluster/rpc=proto --python_out=$(PROTOC) --pyi_out=$(PROTOC) \
		$(patsubst proto/%,blumfeld/cluster/rpc/%,$(wildcard proto/*.proto))
	mv $(PROTOC)/blumfeld/cluster/rpc/* cluster/rpc/

docs: $(VENV)/development      ## regenerate the pages about commands, settings, APIs and the Python client
	$(BIN)/python docs/generate.py

site: $(SITE_TOOLS)/ready      ## build the manual as a site with search in build/site, and check its links
	$(SITE_TOOLS)/bin/mkdocs build --strict

coverage: $(VENV)/development  ## branch coverage of the unit tests; PICK=tests/unit/broker/log for some of them
	$(BIN)/coverage run -m pytest $(or $(PICK),tests/unit)
	$(BIN)/coverage report --skip-covered --show-missing

lock:                          ## pin the newest versions of all dependencies in constraints.txt
	@$(PYTHON) -m venv --clear build/lock
	@build/lock/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	@{ echo "# The versions that the tests and the image use. Written by: make lock"; \
		build/lock/bin/pip freeze --exclude blumfeld; } > constraints.txt

format: $(VENV)/development    ## format the code
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .
	if command -v npx >/dev/null; then $(BIOME) check --write; fi

clean:           ## remove the virtual environment and test artifacts
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis build *.egg-info cluster/*/*.so

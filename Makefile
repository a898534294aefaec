# Every target creates the virtual environment that it needs. `make demo` runs a demo; `make test` runs the tests.
# `make help` prints the headings (###) and the descriptions (##). The benchmarks are in bench/Makefile.
# OPTIONS always holds further arguments for the program that a target runs.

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
NEEDS_MICROMAMBA = command -v micromamba >/dev/null || { echo "install micromamba, which fetches the programs for $(@D)"; exit 1; }
# Runs the jobs of tests/levels.py with the given names or levels.
RUN := $(BIN)/python -m tests.run_jobs

# Many images set this. Every process would then compile the tests, or an installed release, again.
unexport PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help

### Every day
.PHONY: demo test check lint format docs clean help

## start three nodes, kill a leader under load, and check that nothing is lost
demo: $(VENV)/runtime
	@$(BIN)/blumfeld demo

## the quick unit tests, and the README's promises on real nodes; needs only Python
test: $(VENV)/development
	@$(RUN) quick

## lint, type checks, structure checks and the quick unit tests
check: lint
	@$(RUN) server-units other-units

## only lint and type checks
lint: $(VENV)/development
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy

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
		/^## / { text = substr($$0, 4) }' $(or $(DESCRIBED),Makefile)

### More tests
.PHONY: pre-merge test-all job sim mutants fuzz coverage soak chaos kafka-tests compare-release

# A missing client or permission then fails its job, instead of skipping tests.
pre-merge test-all: export CI := true
## what .ci/run checks after `make test`
pre-merge: $(VENV)/development
	@$(RUN) pre-merge

## every job of tests/levels.py, in hours
test-all: $(VENV)/development
	@$(RUN) quick pre-merge all

## some CI jobs, or their list; NAME='console e2e' OPTIONS='-k login' LEVEL=all for more examples
job: $(VENV)/development
	@PYTEST_ADDOPTS="$(OPTIONS)" $(RUN) $(if $(LEVEL),--level $(LEVEL)) $(NAME)

SIMULATE := PYTHONHASHSEED=0 "$(CURDIR)/$(BIN)/python" -m tests.sim
TRACES := $(SIMULATE) --count 6 --duration 15 --no-shrink | grep -oE '[0-9]+ steps, .*'
# Run one seed, a number of simulated hours, or the first 200 seeds.
SIM_OPTIONS := $(if $(WORKLOAD),--workload $(WORKLOAD)) $(if $(STORAGE),--storage) $(if $(DIFFERING),--differing) \
	$(if $(LASTING),--lasting) $(if $(SCHEDULE),--schedule "$(abspath $(SCHEDULE))") $(if $(DURATION),--duration $(DURATION))
SIM = $(if $(HOURS),--hours $(HOURS) $(SIM_OPTIONS),$(if $(SEED),$(if $(COUNT),--count $(COUNT),--count 1 --verbose) \
	--seed $(SEED) $(SIM_OPTIONS),--count $(or $(COUNT),200) --duration $(or $(DURATION),15)))

## simulated clusters with injected failures; SEED=n replays one, COUNT=n, HOURS=h PROCESSES=n COMPILED=1
sim: $(VENV)/development $(if $(COMPILED),$(COMPILED_SIM)/ready)
	@$(if $(COMPILED),cd $(COMPILED_SIM) &&) $(SIMULATE) --jobs $(or $(PROCESSES),1) $(SIM)
	@$(if $(HOURS)$(SEED),,$(BIN)/pytest -n $(or $(PROCESSES),1) tests/sim)

## break one rule at a time, and show which check of pre-merge CI detects it; OPTIONS=mutant
mutants: $(VENV)/development
	@PYTHONHASHSEED=0 BLUMFELD_TEST_LEVEL=pre-merge $(BIN)/python -m tests.sim.mutation.mutants $(OPTIONS)

## run the property tests with new examples; MINUTES=n
fuzz: $(VENV)/development
	@end=$$(($$(date +%s) + 60 * $(or $(MINUTES),5))); while [ $$(date +%s) -lt $$end ]; do \
		$(BIN)/pytest -n auto -m hypothesis --hypothesis-profile fuzz tests/unit || exit 1; done

## branch coverage of the unit tests; OPTIONS=tests/unit/broker/log for some of them
coverage: $(VENV)/development
	$(BIN)/coverage run -m pytest $(or $(OPTIONS),tests/unit)
	$(BIN)/coverage report --skip-covered --show-missing

## new clients, groups, topics and users, kills and power cuts; fails if a record is lost or a process grows (Linux, root); MINUTES=n
soak: $(VENV)/development
	$(BIN)/python -m tests.soak --minutes $(or $(MINUTES),60) $(OPTIONS)

## the failures of a simulated seed on real nodes, networks, disks and clocks (Linux, root); SEED=n
chaos: $(VENV)/development
	$(BIN)/python -m tests.chaos --seed $(or $(SEED),1) $(if $(DURATION),--duration $(DURATION))

## Apache Kafka's own integration tests, in over an hour (Linux, JDK 17, Maven); OPTIONS=--help
kafka-tests: $(VENV)/development
	@$(BIN)/python -m tests.kafka_suite $(value OPTIONS)

## report what differs from the last release, in under 15 minutes (Linux, root); OPTIONS=--help
compare-release: $(VENV)/development
	@$(BIN)/python -m tests.compare_release $(OPTIONS)

### Builds and generated files
.PHONY: release manifest proto site lock

## build the source package, the wheel and the image, and run the demo with each; OPTIONS=packages
release:
	PYTHON=$(PYTHON) deploy/release.sh $(OPTIONS)

## render the chart's defaults into deploy/kubernetes.yaml
manifest: $(HELM)/ready
	@{ sed '/^---/,$$d' deploy/kubernetes.yaml && PATH="$$PATH:$(abspath $(HELM))/bin" helm template blumfeld deploy/chart --no-hooks; } > build/kubernetes.yaml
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

# The environments and programs that the targets above and the CI jobs need.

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

# Biome lints the console's scripts, and Playwright drives Chromium.
build/console/ready: $(VENV)/development $(shell find tools/console/static -type f) biome.json
	$(BIOME) ci
	@$(PIP_INSTALL) -c constraints.txt $(PLAYWRIGHT)
	@mkdir -p $(@D) && touch $@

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

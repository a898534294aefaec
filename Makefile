# Every target makes the virtual environment that it needs. `make demo` shows what this is; `make test` checks it.

PYTHON ?= python3
VENV   := .venv
BIN    := $(VENV)/bin
DEFAULT_BUILD  := build/default
COMPILED_BUILD := build/compiled
COMPILED_SIM   := build/sim
PROTOC         := build/protoc
SOURCES := $(shell find blumfeld broker client cluster controller node -name '*.py' -o -name '*.c')
# Benchmarks measure what users install.
MEASURED := $(if $(COMPILED),$(COMPILED_BUILD),$(DEFAULT_BUILD))
MEASURE  := BENCH_COMMAND=$(abspath $(MEASURED))/bin/blumfeld $(BIN)/python

.DEFAULT_GOAL := help
.PHONY: help demo check test package compiled test-compiled fuzz sim mutants e2e chaos chaos-smoke interop compose bench bench-smoke profile proto docs coverage lock format clean

help:            ## this list
	@grep -hE '^[a-z-]+: .*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 16

$(VENV)/runtime: pyproject.toml setup.py cluster/records/_survey.c
	@test -d $(VENV) || $(PYTHON) -m venv $(VENV)
	@echo "installing blumfeld into $(VENV) ..."
	@$(BIN)/pip install --quiet --disable-pip-version-check -e .
	@$(BIN)/python -m compileall -q blumfeld broker client cluster controller node
	@touch $@

$(VENV)/development: $(VENV)/runtime constraints.txt
	@echo "installing the tools of development into $(VENV) ..."
	@$(BIN)/pip install --quiet --disable-pip-version-check -c constraints.txt -e '.[dev]'
	@touch $@

$(DEFAULT_BUILD)/ready: pyproject.toml setup.py $(SOURCES)
	@rm -rf $(DEFAULT_BUILD)
	@$(PYTHON) -m venv $(DEFAULT_BUILD)
	@echo "installing into $(DEFAULT_BUILD) ..."
	@BLUMFELD_COMPILE= $(DEFAULT_BUILD)/bin/pip install --quiet --disable-pip-version-check .
	@touch $@

$(COMPILED_BUILD)/ready: pyproject.toml setup.py $(SOURCES)
	@rm -rf $(COMPILED_BUILD)
	@$(PYTHON) -m venv $(COMPILED_BUILD)
	@echo "compiling, and installing into $(COMPILED_BUILD), in one to two minutes ..."
	@BLUMFELD_COMPILE=1 $(COMPILED_BUILD)/bin/pip install --quiet --disable-pip-version-check .
	@touch $@

# It is used only if some seeds take the same steps in it as in plain Python.
$(COMPILED_SIM)/ready: $(VENV)/development $(SOURCES) $(wildcard tests/sim/*.py)
	@rm -rf $(COMPILED_SIM)
	@echo "compiling the simulation into $(COMPILED_SIM), in two to three minutes ..."
	@$(BIN)/python -m tests.sim.compile $(COMPILED_SIM)
	@$(TRACES) > $(COMPILED_SIM)/traces
	@cd $(COMPILED_SIM) && $(TRACES) | diff traces -
	@touch $@

# Generated code needs a protobuf at least as new as its generator, so the generator is old (protoc 25.1). It would hold
# protobuf back in $(VENV), and has an environment of its own. There are wheels of it for Python 3.11 and 3.12.
$(PROTOC)/ready: Makefile
	@$(PYTHON) -m venv $(PROTOC)
	@$(PROTOC)/bin/pip install --quiet --disable-pip-version-check grpcio-tools==1.62.3
	@touch $@

demo: $(VENV)/runtime          ## three nodes, a leader killed under load, nothing lost
	@$(BIN)/blumfeld demo

check: $(VENV)/development     ## lint, types, tidiness, unit tests: under a minute
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/pytest -n auto tests/test_tidy.py tests/unit

test: check e2e                ## everything that needs Python only

e2e: $(VENV)/development       ## real processes, real clients, killed nodes
	$(BIN)/pytest -n 2 --dist loadfile --no-loadscope-reorder tests/e2e

package: $(VENV)/development   ## what is installed: one name, beside projects that have all the others; with the oldest libraries
	$(BIN)/pytest tests/package

compiled: $(COMPILED_BUILD)/ready ## the compiled build, in an environment of its own (a C compiler, Python's headers)
	@echo "it is $(abspath $(COMPILED_BUILD))/bin/blumfeld"

test-compiled: $(VENV)/development $(COMPILED_BUILD)/ready ## unit tests and simulated clusters with the compiled build
	$(BIN)/pytest tests/compiled

fuzz: $(VENV)/development      ## the tests of properties with new examples, for FOR=n minutes
	@end=$$(($$(date +%s) + 60 * $(or $(FOR),5))); while [ $$(date +%s) -lt $$end ]; do \
		$(BIN)/pytest -n auto -m hypothesis --hypothesis-profile fuzz tests/unit || exit 1; done

sim: $(VENV)/development $(if $(COMPILED),$(COMPILED_SIM)/ready) ## simulated clusters under faults; SEED=n replays one, HOURS=h runs until the ledger has so many, JOBS=n COMPILED=1
	@$(if $(COMPILED),cd $(COMPILED_SIM) &&) $(SIMULATE) --jobs $(or $(JOBS),1) $(SIM)
	@$(if $(HOURS)$(SEED),,$(BIN)/pytest -n $(or $(JOBS),1) tests/sim --ignore tests/sim/test_mutants.py)

SIMULATE := PYTHONHASHSEED=0 "$(CURDIR)/$(BIN)/python" -m tests.sim
TRACES := $(SIMULATE) --count 6 --duration 15 --no-shrink | grep -oE '[0-9]+ steps, .*'
# One seed, hours of seeds, or what every change must pass.
SIM_OPTIONS := $(if $(SCHEDULE),--schedule "$(abspath $(SCHEDULE))") $(if $(DURATION),--duration $(DURATION))
SIM = $(if $(HOURS),--hours $(HOURS) $(SIM_OPTIONS),$(if $(SEED),--verbose \
	--seed $(SEED) --count $(or $(COUNT),1) $(SIM_OPTIONS),--count $(or $(COUNT),200) --duration $(or $(DURATION),15)))

mutants: $(VENV)/development   ## broken rules, and who notices each
	@PYTHONHASHSEED=0 $(BIN)/python -m tests.sim.mutants

chaos: $(VENV)/development     ## real nodes, networks, disks and clocks under faults (Linux, root); SEED=n for one schedule
	$(if $(SEED),$(BIN)/python -m tests.chaos --seed $(SEED),$(BIN)/pytest -rs tests/chaos)

chaos-smoke: $(VENV)/development ## the few faults of those that every change is tried with
	$(BIN)/pytest -rs tests/chaos -m smoke

interop: $(VENV)/development   ## clients of other languages, Kafka's own tools, Streams and Connect; installs what it needs
	tests/interop/install.sh
	$(BIN)/pytest -n 3 --dist loadfile $(if $(PICK),-m '$(PICK)') tests/interop

compose: $(VENV)/development   ## docker-compose: three containers, one killed under load; COMPILED=1
	PYTHON=$(BIN)/python BLUMFELD_COMPILE=$(if $(COMPILED),1,0) deploy/test-compose.sh

bench: $(VENV)/development $(if $(PAGE),,$(MEASURED)/ready) ## beside Apache Kafka; QUICK=1, PICK=app,latency ROUNDS=n ONLY=blumfeld ADD=1 COMPILED=1 PAGE=1
	@$(MEASURE) bench/compare.py $(if $(QUICK),--quick) $(if $(PICK),--pick $(PICK)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(ONLY),--only $(ONLY)) $(if $(ADD),--add) $(if $(PAGE),--page)

bench-smoke: $(VENV)/development $(MEASURED)/ready ## a first look at throughput; COMPILED=1
	@$(MEASURE) bench/smoke.py

profile: $(VENV)/development $(COMPILED_BUILD)/ready ## where the compiled build spends its time (perf, root); PICK=app-2
	@BENCH_COMMAND=$(abspath $(COMPILED_BUILD))/bin/blumfeld $(BIN)/python bench/profiles.py $(if $(PICK),--pick $(PICK))

proto: $(PROTOC)/ready         ## generate cluster/rpc from proto/
	@# The names of the installed files: Python keeps one list of such names for all libraries.
	$(PROTOC)/bin/python -m grpc_tools.protoc -I blumfeld/cluster/rpc=proto --python_out=$(PROTOC) --pyi_out=$(PROTOC) \
		$(patsubst proto/%,blumfeld/cluster/rpc/%,$(wildcard proto/*.proto))
	mv $(PROTOC)/blumfeld/cluster/rpc/* cluster/rpc/

docs: $(VENV)/development      ## regenerate the pages about commands, APIs and the Python client
	$(BIN)/python docs/generate.py

coverage: $(VENV)/development  ## branch coverage of the unit tests; PICK=tests/unit/broker/log for some of them
	$(BIN)/coverage run -m pytest $(or $(PICK),tests/unit)
	$(BIN)/coverage report --skip-covered --show-missing

lock:                          ## pin the newest versions of all dependencies in constraints.txt
	@$(PYTHON) -m venv --clear build/lock
	@build/lock/bin/pip install --quiet --disable-pip-version-check '.[dev]'
	@{ echo "# The versions that the tests and the image use. Written by: make lock"; \
		build/lock/bin/pip freeze --exclude blumfeld; } > constraints.txt

format: $(VENV)/development    ## put every line where it belongs
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

clean:           ## remove the virtual environment and what tests left
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis build *.egg-info cluster/records/*.so

# The benchmarks: run `make -C bench help` in the repository's root. README.md explains each one.

ROOT := $(abspath ..)
PYTHON ?= python3
# Benchmarks measure what users install.
MEASURED := $(if $(COMPILED),build/compiled,build/default)
OLD_BUILD := $(ROOT)/$(MEASURED)-$(if $(OLD),$(shell git rev-parse --short --verify --quiet '$(OLD)^{commit}'))
RUN := cd $(ROOT) && .venv/bin/python
MEASURE := cd $(ROOT) && PYTHONPATH=. BENCH_COMMAND=$(ROOT)/$(MEASURED)/bin/blumfeld .venv/bin/python
# Several of these measure code that they import, so all run the tuned build in .venv.
SCRIPTS := apply brokers clients commands faults flushing rest-proxy scale search suites transports worker

MAKEFLAGS += --no-print-directory
unexport PYTHONDONTWRITEBYTECODE
.PHONY: compare builds counts smoke tiered profile $(SCRIPTS) help development measured

## compare with Apache Kafka, the default; QUICK=1 PICK=app,latency ROUNDS=n DURATION=s WARM_UP=s ONLY=blumfeld OLD=commit ADD=1 COMPILED=1 PAGE=1
compare: $(if $(PAGE),development,measured $(if $(OLD),$(OLD_BUILD)/ready))
	@$(MEASURE) bench/compare.py $(if $(QUICK),--quick) $(if $(PICK),--pick $(PICK)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(DURATION),--duration $(DURATION)) $(if $(WARM_UP),--warm-up $(WARM_UP)) \
		$(if $(OLD),--beside $(OLD_BUILD)/bin/blumfeld) $(if $(ONLY),--only $(ONLY)) $(if $(ADD),--add) $(if $(PAGE),--page)

## the fully compiled build, compared with the tuned one; OPTIONS=--help
builds: development
	@$(MAKE) -s -C $(ROOT) build/default/ready build/compiled/ready
	@$(RUN) bench/builds.py $(OPTIONS)

## system calls for each operation, compared with nodes without logic (needs perf and root); PICK=whole COMPILED=1
counts: measured
	@$(MEASURE) bench/counts.py $(if $(PICK),--pick $(PICK))

## a quick throughput measurement; COMPILED=1
smoke: measured
	@$(MEASURE) bench/smoke.py

## tiered storage; PICK='write replay distant recover age' DURATION=s COMPILED=1
tiered: measured
	@$(ROOT)/tests/interop/install.sh
	@$(ROOT)/$(MEASURED)/bin/pip install --quiet --disable-pip-version-check obstore
	@$(MEASURE) bench/tiered.py $(or $(PICK),write replay distant recover age) $(if $(DURATION),--duration $(DURATION))

## CPU profile of the compiled build (needs perf and root); PICK=app-2
profile: MEASURED := build/compiled
profile: measured
	@cd $(ROOT) && BENCH_COMMAND=$(ROOT)/$(MEASURED)/bin/blumfeld .venv/bin/python bench/profiles.py $(if $(PICK),--pick $(PICK))

## `blumfeld apply` with 1,000 topics, 200 services and 200 subjects; OPTIONS=multiples
apply:
## one broker on a machine, compared with two
brokers:
## the Python client, compared with three others; OPTIONS=--help
clients:
## `produce`, `consume` and first sends, compared with kcat and confluent-kafka; OPTIONS=--help
commands:
## the pause of writes after each failure, compared with Apache Kafka; OPTIONS=--help
faults:
## writes with and without flushing, compared with Apache Kafka; OPTIONS=--help
flushing:
## writes through the REST proxy; OPTIONS=seconds
rest-proxy:
## the capacity of a node, a cluster and a controller; OPTIONS=--help
scale:
## the filters of `blumfeld consume` and of the console; OPTIONS=records
search:
## suites of 50 ordinary tests, compared with Apache Kafka and a mock; OPTIONS='--only blumfeld'
suites:
## our HTTP/2 between nodes, compared with grpcio; OPTIONS=--help
transports:
## Consumer.run, compared with pyrallel-consumer; OPTIONS=--help
worker:
$(SCRIPTS): development
	@$(RUN) bench/$(subst -,_,$@).py $(OPTIONS)

## list the targets
help:
	@$(MAKE) -C $(ROOT) help DESCRIBED=bench/Makefile

development:
	@$(MAKE) -s -C $(ROOT) .venv/development

measured: development
	@$(MAKE) -s -C $(ROOT) $(MEASURED)/ready

$(OLD_BUILD)/ready:
	@git cat-file -e '$(OLD)^{commit}'
	@rm -rf $(@D)
	@$(PYTHON) -m venv $(@D)
	@echo "installing $(OLD) into $(@D) ..."
	@git -C $(ROOT) archive --output $(@D)/source.tar.gz $(OLD)
	@BLUMFELD_COMPILE=$(if $(COMPILED),1) $(@D)/bin/pip install --quiet --disable-pip-version-check $(@D)/source.tar.gz
	@touch $@

# Every target sets up what it needs on a fresh Debian or Ubuntu machine.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
ifndef PYTHON
PYTHON := $(shell command -v python3.15 >/dev/null && echo python3.15 || echo python3)
endif
VENV   := .venv
BIN    := $(VENV)/bin
# The environment has two sizes: what vipring needs to run, and all that its tests and checks need too.
RUN_STAMP := $(VENV)/.stamp-run
STAMP     := $(VENV)/.stamp

# Which lab this machine allows: root, rootless, refused or other. Three targets adapt to it.
ifneq ($(filter demo lab test,$(MAKECMDGOALS)),)
LAB := $(shell bash tools/lab-access.sh)
endif
IS_ROOT := $(filter 0,$(shell id -u))
comma := ,
NO_LAB = $(filter refused other,$(LAB))
why.rootless = recent kernels refuse the relay's rules without the machine's root
why.refused  = network namespaces are refused here
why.other    = the lab needs Linux
way.rootless = $(if $(IS_ROOT),Use a VM or a container that is not rootless,Run make with sudo)
way.refused  = $(if $(IS_ROOT),Start the container,Run make with sudo$(comma) or start a container) with docker run --privileged (docs/reference/try.md)
way.other    = Use a Linux VM, or start a container with docker run --privileged (docs/reference/try.md)

# When root works in another user's checkout, that user gets the generated files.
ifneq ($(and $(IS_ROOT),$(shell [ -O . ] || echo foreign)),)
.SHELLFLAGS := tools/root-shell.sh
endif

.PHONY: help setup venv tools main-tools test-tools node-tools kernel-tools image-tools docs-tools image push wheel docs check-tag needs-lab demo lab check check-tests test needs-every-test needs-main needs-all test-extended test-newest test-all list-parts test-interop kube-programs kube-tools test-kube test-kube-newest test-kernels test-differential test-relay test-spread node-programs released-image test-nodes test-website test-bgp test-claims bench bench-failover soak fuzz mutate example generate lint lock

##@ Get started

help:  ## this list
	@awk -F ':.*## ' '/^##@ / { printf "%s:\n", gap substr($$0, 5); gap = "\n" } \
	  /^[a-z-]+:.*## / { printf "  %-19s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@printf '\n%s\n' "For options and needs, see testing.md and releasing.md in docs/internals/."

setup: tools test-tools $(STAMP)  ## the virtual environment and the system packages

venv: $(STAMP)

tools:
	$(check-python)
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh

main-tools:
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh main

node-tools:
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh nodes

kernel-tools:
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh kernels

test-tools:
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh test

image-tools:
	$(check-python)
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh image

docs-tools:
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh docs

check-python = @$(PYTHON) -c 'import sys; sys.exit("vipring needs Python 3.15 or later; install it, or name it with PYTHON=FILE" if sys.version_info < (3, 15) else 0)'

# $(call install,LOCK_FILES) adds them and this checkout to the virtual environment.
define install
$(check-python)
@PYTHON=$(PYTHON) bash tools/setup-tools.sh venv
@echo "installing into $(VENV): $(1)"
@test -x $(BIN)/python || $(PYTHON) -m venv $(VENV)
@$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes $(addprefix -r ,$(1))
@$(BIN)/python -m compileall -qq -j0 $(VENV)/lib || true  # on all cores; as with pip, a file that does not compile is no error
@$(BIN)/python -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation -e .
endef

$(RUN_STAMP): requirements/image.txt requirements/build.txt pyproject.toml
	$(call install,requirements/image.txt requirements/build.txt)
	@touch $@

$(STAMP): requirements/dev.txt pyproject.toml
	$(call install,requirements/dev.txt)
	@touch $@ $(RUN_STAMP)

# Fails before anything is installed.
needs-lab:
	@[ -z "$(NO_LAB)" ] || { echo "No lab can run, because $(why.$(LAB)). $(way.$(LAB))." >&2; exit 1; }

# IMAGE and JSON ask for a real run, so a simulation must not stand in for it.
SIMULATED = $(if $(IMAGE)$(JSON),,$(NO_LAB))

demo: $(if $(SIMULATED),,needs-lab tools) $(RUN_STAMP)  ## a failover in a local test cluster, or in the simulator
ifeq ($(SIMULATED),)
	$(BIN)/vipring demo $(if $(JSON),--json $(JSON)) $(if $(IMAGE),--image $(IMAGE))
else
	@$(BIN)/python -m vipring.simulate.demo
	@echo "This was a simulation, because $(why.$(LAB)). The real demo needs a lab. $(way.$(LAB))."
	@echo "To see a real power cut that was recorded in a lab, run one of these:"
	@echo "  $(BIN)/vipring timeline --from example"
	@echo "  $(BIN)/vipring ui --from example --open"
endif

lab: needs-lab tools $(RUN_STAMP)  ## that cluster, left running for your own experiments
	$(BIN)/vipring lab $(if $(IMAGE),--image $(IMAGE))

##@ Develop

# Tests run in stages, by their markers: check, heavy, system, alone (tests/selection.py).
STAGES ?= check heavy system alone
# Workers for the stages check and heavy, whose tests compute. JOBS=0 runs all tests in pytest's own process, as ARGS=-s needs.
JOBS ?= auto
# Workers for the stage system, whose tests mostly wait.
SYSTEM_JOBS ?= $(if $(filter auto,$(JOBS)),3,$(JOBS))
# Which tests marked slow run: none, sample or all. A path in ARGS asks for every test under it.
PATHS = $(filter tests% ./tests% $(CURDIR)/tests%,$(ARGS))
SLOW ?= $(if $(PATHS),all,none)
# A plain `make test` runs the main suite. STAGES, SLOW, and a path, -k or -m in ARGS select among the extended tests too.
SUITE := $(if $(PATHS)$(filter -k% -m%,$(ARGS))$(filter-out file,$(origin STAGES))$(filter-out none,$(SLOW)),all,main)
LAB_STAGES = $(filter-out check heavy,$(STAGES))

# One worker runs a whole file, because the tests of a file share servers and labs. Heavy tests share nothing.
workers.check  = -n $(JOBS) --dist=loadfile --no-loadscope-reorder
workers.heavy  = -n $(JOBS) --dist=worksteal
workers.system = -n $(SYSTEM_JOBS) --dist=loadfile --no-loadscope-reorder
# Without cached bytecode, every worker and child process would compile the source again.
pytest = env -u PYTHONDONTWRITEBYTECODE $(BIN)/python -m pytest --slow=$(SLOW) --stage=$(1) $(workers.$(1)) $(2) $(ARGS)

# $(call stages,NAMES,ARGUMENTS) stops at the first stage that fails.
# pytest exits with 5 if it selects no test. That is an error only if every stage selects none.
stages = @result=5; \
  stage() { echo "$$*"; if "$$@"; then result=0; else status=$$?; [ $$status = 5 ] || exit $$status; fi; }; \
  $(foreach name,$(1),stage $(call pytest,$(name),$(2));) exit $$result

check: $(STAMP)  ## lint, and the tests that need no root (2 min)
	@$(MAKE) --no-print-directory -j2 lint check-tests

check-tests: $(STAMP)
	$(call pytest,check)

# The marker of the main suite's tests that cannot run here. Tests that were asked for by name are never left out.
LEFT_OUT = $(if $(filter main,$(SUITE)),$(if $(NO_LAB),system,$(if $(filter rootless,$(LAB)),root)))
# Many unit tests import code for Linux, so another system can neither run nor count them.
PORTABLE_TESTS = $(if $(and $(LEFT_OUT),$(filter other,$(LAB))),tests/unit/gossip tests/unit/election)
MAIN_STAGES = $(if $(NO_LAB),check,$(filter-out heavy,$(STAGES)))

test: needs-$(SUITE)  ## the quick tests, and the main ones in a lab (6 min)
	$(call stages,$(if $(filter main,$(SUITE)),$(MAIN_STAGES),$(STAGES)),--suite=$(SUITE) $(if $(LEFT_OUT),-m 'not $(LEFT_OUT)') $(PORTABLE_TESTS))
ifneq ($(PORTABLE_TESTS),)
	@echo "The tests of the ring and the election have passed. All others were left out, because they need Linux. $(way.other)."
else ifneq ($(LEFT_OUT),)
	@count=$$(for stage in $(LAB_STAGES); do \
	  $(BIN)/python -m pytest --collect-only -q --suite=main --stage=$$stage -m $(LEFT_OUT) || [ $$? = 5 ]; done | grep -c ::); \
	echo "The tests that ran have passed. $$count were left out, because $(why.$(LAB)). $(way.$(LAB))."
endif

# CI sets VIPRING_REQUIRE_LAB, so that it never passes with fewer tests.
needs-every-test:
	@[ -z "$(and $(VIPRING_REQUIRE_LAB),$(LEFT_OUT))" ] || \
	  { echo "VIPRING_REQUIRE_LAB is set, but tests would be left out, because $(why.$(LAB))." >&2; exit 1; }

needs-main: needs-every-test $(if $(NO_LAB),,main-tools) $(STAMP)
# The main suite has few files in the stage system, and its tests share no lab.
test: workers.system += $(if $(filter main,$(SUITE)),--dist=worksteal)

needs-all: setup
	@$(MAKE) --no-print-directory kube-tools || echo "the tests that need these tools will fail"

test-extended: setup kube-tools  ## what test leaves out, except the slow tests (15 min)
	$(call stages,$(STAGES),--suite=extended)

# The wheel outside the checkout, on a Python of its own. Pythons differ most in TLS, and in what their builds leave out.
NEWEST ?= 3.15
NEWEST_TESTS = tests/unit/vipring/test_cli.py tests/unit/vipring/drill/test_website.py tests/unit/vipring/daemon/test_https.py \
  tests/unit/cluster/api/test_transport.py tests/unit/announcer/test_memoryfile.py

test-newest: $(STAMP)  ## the wheel, the commands and TLS on the newest Python
	tools/test-newest.sh $(NEWEST) $(NEWEST_TESTS) $(ARGS)

# Each stage is a part of its own, because a target stops after the first stage that fails.
PARTS ?= $(foreach stage,$(STAGES),"test STAGES=$(stage) SLOW=all") test-newest test-claims \
  $(foreach stage,$(LAB_STAGES),"test-interop STAGES=$(stage) SLOW=all VIPRING_WHOLE_BGP=1" "test-kube STAGES=$(stage) SLOW=all") \
  test-kube-newest test-kernels test-differential $(foreach bench,relay spread nodes website,"test-$(bench) ARGS=--trial") \
  $(foreach check,commands decide false_deaths interruptions dns_and_edits routers forecast apiaddress apiaddress.lockout cautious,"bench ARGS=$(check)")

test-all:  ## every test, with the slow ones (hours)
	@$(PYTHON) -m tools.run_parts $(PARTS)

# The weekly run of CI gives each part a machine.
list-parts:
	@printf '%s\n' $(PARTS)

generate: $(STAMP)  ## rewrite the CRDs, cli.md and other generated files
	$(BIN)/python -m tools.generate

lint: $(STAMP)  ## ruff, mypy --strict and the import contracts
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/python -m tools.check_systems
	$(BIN)/lint-imports

COMPILE = $(BIN)/uv pip compile --quiet --universal --generate-hashes --no-emit-index-url --no-header --python-version 3.15 $(ARGS)

# Only the command line logs in by a kubeconfig's auth-provider, so the image does without the package kubernetes.
lock: $(STAMP)  ## renew the lock files (ARGS=--upgrade for newer versions)
	$(BIN)/python -m pip install --quiet uv
	$(COMPILE) pyproject.toml --all-extras -o requirements/dev.txt
	echo kubernetes | $(COMPILE) pyproject.toml --excludes - -o requirements/image.txt
	echo hatchling | $(COMPILE) - --constraint requirements/dev.txt --no-annotate -o requirements/build.txt

##@ Test with real routers, kernels and Kubernetes

test-interop: setup  ## rings with memberlist and serf, and BGP with routers
	$(call stages,$(LAB_STAGES),-m interop $(if $(PATHS),,tests/interop))

test-bgp: setup  ## BGP with FRR, BIRD and GoBGP in every combination
	VIPRING_WHOLE_BGP=1 $(BIN)/python -m pytest -m interop tests/interop/bgp $(ARGS)

kube-programs: $(STAMP)  ## install or build Kubernetes for test-kube
	$(BIN)/python -m chaos.lab.kubernetes.programs

kube-tools: $(STAMP)  ## install Helm, kubectl, kustomize and actionlint
	$(BIN)/python -m chaos.lab.kubernetes.programs tools

# An API server computes more than it waits, so each gets a core.
test-kube: SYSTEM_JOBS = $(JOBS)
test-kube: setup kube-programs kube-tools $(if $(filter all,$(SLOW)),node-programs)  ## tests on a real Kubernetes
	$(call stages,$(LAB_STAGES),-m kube $(if $(PATHS),,tests/kube))

NEWEST_KUBERNETES ?= v1.38.0-rc.0
# An older Go downloads this version, which that Kubernetes needs.
NEWEST_GO ?= go1.27.3
NEWEST_KUBE_TESTS = $(foreach name,contract chart reporter_install reporter_policy,tests/kube/test_$(name).py) tests/kube/test_relay.py::test_a_power_cut

test-kube-newest: setup kube-tools  ## a part of those on the newest Kubernetes (10 min)
	assets=$$(GOTOOLCHAIN=$(NEWEST_GO) $(BIN)/python -m chaos.lab.kubernetes.programs release $(NEWEST_KUBERNETES)); \
	  export KUBEBUILDER_ASSETS=$$assets; \
	  $(BIN)/python -m chaos.lab.kubernetes.programs; \
	  $(BIN)/python -m pytest -m kube $(NEWEST_KUBE_TESTS) $(ARGS)

test-kernels: tools kernel-tools $(STAMP)  ## the relay and the responders on three kernels (90 min)
	$(BIN)/python -m pytest -m kernels tests/kernels $(ARGS)

test-differential: setup  ## random faults on the relay's real rules (30 min)
	$(BIN)/python -m tests.lab.differential $(ARGS)

test-relay: setup kube-programs  ## failed requests and broken connections (50 min)
	$(BIN)/python -m bench.services $(ARGS)

test-spread: setup kube-programs  ## shares and throughput of spread Services (12 min)
	$(BIN)/python -m bench.spread $(ARGS)

node-programs: node-tools $(STAMP)
	$(BIN)/python -m chaos.lab.kubernetes.programs nodes

# The image that test-nodes upgrades from. That target builds it too, if it is missing.
released-image: image-tools $(STAMP)
	$(BIN)/python -c 'import anyio; from chaos import helm, released; anyio.run(helm.build_image, released.LATEST)'

test-nodes: setup kube-programs kube-tools node-programs  ## the image and the chart under real kubelets (16 min)
	$(BIN)/python -m bench.nodes $(ARGS)

test-website: setup kube-programs kube-tools node-programs  ## a website behind Traefik, with the reporter (1 h)
	$(BIN)/python -m bench.website $(ARGS)

##@ Measure, and search for bugs

test-claims: $(STAMP)  ## random faults against claims and timeline (90 min)
	VIPRING_SCHEDULES=$${VIPRING_SCHEDULES:-10000} VIPRING_STORMS=$${VIPRING_STORMS:-1000} $(BIN)/python -m pytest -s tests/simulation/announcer $(ARGS)

bench: setup kube-programs kube-tools node-programs  ## every figure of the README and docs/figures/ (2 h)
	@PYTHON=$(PYTHON) bash tools/setup-tools.sh bench
	$(BIN)/python -m bench $(ARGS)

bench-failover: setup  ## every scenario on five nodes, against its promises (1 h)
	$(BIN)/python -m bench.failover $(ARGS)

example: setup kube-programs kube-tools node-programs  ## record the power cut that --from example shows (3 min)
	$(BIN)/python -m chaos.example
	$(BIN)/python -m pytest -q tests/unit/vipring/test_example_bundle.py

soak: setup kube-programs  ## random, overlapping faults on real processes (90 min)
	$(BIN)/python -m chaos.soak $(ARGS)

fuzz: setup  ## mutated bytes against every decoder and a living member
	$(BIN)/python -m tests.fuzz $(ARGS)

mutate: $(STAMP)  ## plant small bugs, and list those that no test notices
	env -u PYTHONDONTWRITEBYTECODE $(BIN)/python -m tests.mutation $(ARGS)

##@ Build and publish

IMAGE_OPTIONS = $(if $(BASE),--base $(BASE)) $(if $(PLATFORM),--platform $(PLATFORM))

image: image-tools  ## vipring-image.tar, built without a Docker daemon
	@$(PYTHON) -m tools.build_image $(IMAGE_OPTIONS)

push: image-tools  ## the image and its charts, to REGISTRY=HOST/PATH
	@$(PYTHON) -m tools.publish "$(REGISTRY)" $(IMAGE_OPTIONS) $(if $(TESTED),--tested "$(TESTED)") $(if $(SIGN),--sign "$(SIGN)") \
	  $(if $(CHART_LAYOUT),--chart-layout "$(CHART_LAYOUT)") $(if $(filter 1 true yes,$(PLAIN_HTTP)),--plain-http)

wheel: $(STAMP)  ## the wheel, in dist/
	$(BIN)/python -m hatchling build --clean -t wheel

docs: docs-tools $(STAMP)  ## the manual as a site, in build/docs/site
	$(BIN)/python -m tools.build_docs

check-tag:  ## fail unless TAG is v and this checkout's version
	@version=$$(sed -n 's/^__version__ = "\(.*\)"$$/\1/p' vipring/__init__.py); \
	[ "$${TAG:-}" = "v$$version" ] || { echo "the tag is '$${TAG:-}', but vipring/__init__.py asks for v$$version" >&2; exit 1; }

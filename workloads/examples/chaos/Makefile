# Each target installs an example's dependencies. The corrected program must then pass, and the buggy one must fail.
# pawl must be on the PATH.

# A copy of this directory needs the path of the pytest plugin in pawl's source.
PLUGIN ?= $(abspath ../../pytest-pawl)

CHAOS = pawl chaos --duration 30s
JAVA  = $(CHAOS) --input orders --output invoices --match header:id --expect exactly-once -- \
	java -XX:TieredStopAtLevel=1 -cp 'target/classes:target/dependency/*' Processor
NODE  = $(CHAOS) --check 'node check.js' -- node sink.js

# These are the commands of docs/applications/payloads-and-sinks.md.
AVRO   = $(CHAOS) --input orders --output invoices --match json:id \
	--setup 'pawl schema register orders-value --file order.avsc' --encode --file orders.jsonl \
	-- .venv/bin/python avro_relay.py
SQLITE = $(CHAOS) --expect exactly-once \
	--sink 'sqlite3 -cmd ".timeout 30000" "$$CHAOS_DIR/shop.db" "select id from orders"' \
	-- .venv/bin/python sqlite_sink.py
SHOP   = sqlite3 -cmd ".timeout 30000" "$$CHAOS_DIR/shop.db"
BROKEN = pawl chaos --faults dependency-outage --duration 10s --aborted-input --sink '$(SHOP) "select id from orders"' \
	--break '$(SHOP) "create trigger down before insert on orders begin select raise(abort, '\''down'\''); end"' \
	--restore '$(SHOP) "drop trigger if exists down"' -- .venv/bin/python sqlite_sink.py
OUTBOX = $(CHAOS) --input '' --output events -- .venv/bin/python outbox.py

.PHONY: all lint pytest junit python java javascript avro sqlite outbox
all: lint pytest junit python java javascript avro sqlite outbox

lint: python/.venv/bin/pytest javascript/node_modules
	cd python && .venv/bin/mypy --strict *.py
	python/.venv/bin/ruff check --no-cache "$(PLUGIN)"
	python/.venv/bin/ruff format --no-cache --diff "$(PLUGIN)"
	cd python && .venv/bin/mypy --strict "$(PLUGIN)"
	cd javascript && npm run --silent lint

python: python/.venv/bin/pytest
	cd python && .venv/bin/pytest test_relay.py

pytest: python/.venv/bin/pytest
	cd python && .venv/bin/pytest test_checkout.py
	cd python && BUGGY=1 .venv/bin/pytest test_checkout.py | grep 'AssertionError: confirmed an order that was not written'
	cd python && .venv/bin/python -B -m pytest -p no:cacheprovider "$(PLUGIN)/tests"

junit:
	cd junit && mvn --batch-mode --quiet test
	cd junit && mvn --batch-mode --quiet test -Dbuggy 2>&1 | grep 'second payment ==> expected: <1> but was: <2>'

java:
	cd java && mvn --batch-mode --quiet compile
	cd java && $(JAVA)
	cd java && $(JAVA) --buggy | grep -A 100 'violation: [0-9]* duplicated'

javascript: javascript/node_modules
	cd javascript && $(NODE)
	cd javascript && $(NODE) --buggy | grep -A 100 'violation: --check failed'

avro: python/.venv/bin/pytest
	cd python && seq 2000 | sed 's/.*/{"id":&,"cents":1250}/' > orders.jsonl
	cd python && $(AVRO)
	cd python && $(AVRO) --buggy | grep -A 100 'violation: [0-9]* lost'

sqlite: python/.venv/bin/pytest
	cd python && $(SQLITE)
	cd python && $(SQLITE) --buggy | grep -A 100 'violation: [0-9]* lost'
	cd python && $(BROKEN)
	cd python && $(BROKEN) --careless | grep -A 100 'violation: [0-9]* lost'

outbox: python/.venv/bin/pytest
	cd python && $(OUTBOX)
	cd python && $(OUTBOX) --buggy | grep -A 100 'violation: [0-9]* lost'

python/.venv/bin/pytest:
	cd python && python3 -m venv .venv && .venv/bin/pip install --quiet --no-compile --requirement requirements.txt "$(PLUGIN)"

javascript/node_modules:
	cd javascript && npm install --ignore-scripts --no-audit --no-fund --no-package-lock

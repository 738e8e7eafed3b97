##@ Static checks

# Build tags of the tests that `go test ./...` leaves out.
TAGS = azure,containers,interop,kerberos,monitoring,outages,s3,scale,soak,upgrade

vet: ## gofmt, go vet and pawlvet
	@unformatted=$$(gofmt -l $(SOURCES)); if [ -n "$$unformatted" ]; then \
		printf 'not formatted:\n%s\nTo fix this: gofmt -w %s\n' "$$unformatted" "$$(echo $$unformatted)" >&2; exit 1; fi
	@$(call again,$(IN_WORKSPACE) $(GO) vet -tags $(TAGS) work)
	@$(call again,$(IN_WORKSPACE) $(GO) run ./cmd/pawlvet work)

check: $$(call needs,all) ## make vet and Staticcheck, for the product and the system tests
	$(call suite,all)

check.all.needs = vet
check.all = $(check.staticcheck)

## SUITE=staticcheck: Staticcheck alone, which takes minutes the first time
check.staticcheck = @$(call again,GOGC=300 $(IN_WORKSPACE) $(GO) tool staticcheck -tags $(TAGS) work)

check-module.plot = $(call check-module,workloads/e2e/bench/plot)
check-module.packaging = $(call check-module,workloads/e2e/systemtest/packaging,-tags "helm qemu")
MODULES = plot packaging
## SUITE=modules: vet and staticcheck for the modules outside the workspace (MODULES="plot packaging")
check.modules = @$(foreach module,$(MODULES),$(or $(check-module.$(module)),$(error no module is named $(module)));)

## SUITE=platforms: go vet for macOS, and of pawl, pawltest and pawlsim for Windows
define check.platforms
@$(call again,GOOS=darwin GOARCH=arm64 $(GO) vet ./...)
@$(call again,GOOS=windows GOARCH=amd64 $(GO) vet ./cmd/pawl/... ./cmd/pawlsim ./broker/server/config/... ./workloads/chaos/...)
endef

## SUITE=console: ESLint and type checks of the JavaScript of the console and the simulator's reports (needs Node.js 26 and npm)
define check.console
@$(call again,cd broker/server/admin/internal/console && npm ci --ignore-scripts --no-audit --no-fund && npm run --silent lint)
@$(call again,cd sim/internal/report && PATH="$(CURDIR)/broker/server/admin/internal/console/node_modules/.bin:$$PATH" && eslint -c test/eslint.config.mjs labels.js overview.js test && tsc -p test)
endef

# The packages of docs/reference/go-packages.md.
PROMISED_PACKAGES = cmd/pawl/pawltest sim/extension sim/cli storage/record linearizability/history
## SUITE=api: the Go packages that the manual shows must be compatible with the latest release (needs the git history)
check.api = @$(call again,.ci/with-release $(LATEST_RELEASE) "GO=$(GO) .ci/apidiff $(PROMISED_PACKAGES)")

## SUITE=vulnerabilities: known vulnerabilities in the code that the programs call (queries vuln.go.dev)
check.vulnerabilities = $(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./cmd/...

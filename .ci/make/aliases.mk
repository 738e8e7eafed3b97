# Released names of targets that are now part of another target. make help-all omits them.

bench-tls bench-quorum scale-tenfold scale-objects scale-connections soak-clients:
	@$(MAKE) --no-print-directory $(subst -, SUITE=,$@)

bench-txn bench-link:
	@$(MAKE) --no-print-directory bench-interop SUITE=$(@:bench-%=%)

bench-distance:
	@$(MAKE) --no-print-directory outages SUITE=distance

test-outages:
	@$(MAKE) --no-print-directory outages SUITE=sample OUTAGES=

check-plot check-packaging:
	@$(MAKE) --no-print-directory check-modules MODULES=$(@:check-%=%)

test-pods: KUBERNETES = $(CONTAINERS)
test-pods: test-kubernetes

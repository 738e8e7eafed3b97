# Paths are relative to the root of a release archive; see ../dist.sh.
name: pawl
version: ${VERSION}
arch: ${GOARCH}
section: net
maintainer: The pawl authors
homepage: https://github.com/pawlbroker/pawl
license: Apache-2.0
description: |
  fault-tolerant message broker that speaks the Kafka protocol
  One static binary with the broker and its client and administration commands.
depends: [passwd]
contents:
  - {src: pawl, dst: /usr/bin/pawl}
  - {src: deploy/debian/pawl.service, dst: /usr/lib/systemd/system/pawl.service}
  - {src: deploy/debian/server.properties, dst: /etc/pawl/server.properties, type: config}
  - {src: completions/pawl.bash, dst: /usr/share/bash-completion/completions/pawl}
  - {src: completions/pawl.zsh, dst: /usr/share/zsh/vendor-completions/_pawl}
  - {src: completions/pawl.fish, dst: /usr/share/fish/vendor_completions.d/pawl.fish}
  - {src: LICENSE, dst: /usr/share/doc/pawl/copyright}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/doc/pawl/THIRD_PARTY_LICENSES}
  - {src: ../manual, dst: /usr/share/doc/pawl, type: tree}
scripts:
  postinstall: deploy/debian/postinst
  preremove: deploy/debian/prerm
  postremove: deploy/debian/postrm

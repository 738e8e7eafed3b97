#!/usr/bin/env bash
# Builds release archives, Debian packages and their checksums.
# Usage: [VERSION=1.2.3] deploy/dist.sh DIR OS/ARCH...
set -euo pipefail

[ $# -ge 2 ] || { echo "usage: $0 DIR OS/ARCH..." >&2; exit 2; }
[[ ${*:2} != *windows/* ]] || command -v zip >/dev/null || { echo "install zip, for the Windows archive" >&2; exit 1; }
mkdir -p "$1"
out=$(cd "$1" && pwd)
shift
cd "$(dirname "$0")/.."
go=${GO:-go}
programs=(./cmd/pawl ./cmd/pawlsim)
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# Prints the tag of this commit, or a version that sorts after the last release by commit time.
describe() {
	git describe --tags --match 'v[0-9]*' --exact-match && return
	git describe --tags --match 'v[0-9]*' --abbrev=0 | tr -d '\n' || sed -nE '/^## [0-9]/{s/^## ([0-9.]+).*/\1/p;q;}' CHANGELOG.md | tr -d '\n'
	TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=+git%cd.%h || true
}
VERSION=${VERSION:-$(describe 2>/dev/null)}
export VERSION=${VERSION#v}
[[ $VERSION =~ ^[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?$ ]] || { echo "VERSION=$VERSION: want a version such as 1.2.3" >&2; exit 2; }

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
GOBIN=$work "$go" install "$nfpm"

export CGO_ENABLED=0
"$go" build -trimpath -o "$work/pawl" ./cmd/pawl
mkdir "$work/completions"
for shell in bash zsh fish; do
	"$work/pawl" completion $shell >"$work/completions/pawl.$shell"
done

deploy/copy-manual.sh "$work/manual"

# Prints the licences of Go and of the modules that are linked into the programs.
licenses() {
	{
		echo "Go $("$go" env GOROOT)"
		"$go" list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' "${programs[@]}" | sort -u
	} | while read -r module dir; do
		printf '\n===== %s =====\n\n' "$module"
		find "$dir/" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'notice*' -o -iname 'copying*' \) -exec cat {} +
	done
}

if [[ $(tar --version) == *GNU* ]]; then owner=(--owner=0 --group=0); else owner=(--uid 0 --gid 0); fi
files=()
for platform; do
	export GOOS=${platform%/*} GOARCH=${platform#*/}
	name=pawl_${VERSION}_${GOOS}_$GOARCH
	stage=$work/$name
	"$go" build -trimpath -ldflags "-s -w -X github.com/pawlbroker/pawl/cmd/pawl/internal/cli.packagedVersion=v$VERSION" -o "$stage/" "${programs[@]}"
	cp -R "$work/manual/." deploy "$work/completions" "$stage"
	licenses >"$stage/THIRD_PARTY_LICENSES"
	if [ "$GOOS" = windows ]; then
		(cd "$work" && zip -qrX "$name.zip" "$name" && mv "$name.zip" "$out")
		files+=("$name.zip")
	else
		tar -C "$work" "${owner[@]}" --numeric-owner -czf "$out/$name.tar.gz" "$name"
		files+=("$name.tar.gz")
	fi
	if [ "$GOOS" = linux ]; then
		deb=pawl_${VERSION}_$GOARCH.deb
		(cd "$stage" && "$work/nfpm" package --config deploy/debian/nfpm.yaml --target "$out/$deb" >/dev/null)
		files+=("$deb")
	fi
done

cd "$out"
if command -v sha256sum >/dev/null; then sha256sum "${files[@]}"; else shasum -a 256 "${files[@]}"; fi | tee SHA256SUMS

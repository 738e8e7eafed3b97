#!/usr/bin/env bash
# Usage: copy-manual.sh DIR
# Copies the README, and every file that links lead to from there, into DIR.
set -euo pipefail

mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
root=$PWD

copy() { # an absolute path
	local dir file link
	dir=$(cd "$(dirname "$1")" && pwd)
	local target=$out${dir#"$root"}/${1##*/}
	if [ -d "$1" ]; then
		case ${1##*/} in node_modules | target | __pycache__) return ;; esac
		for file in "${1%/}"/*; do copy "$file"; done
	elif [ ! -e "$target" ]; then
		mkdir -p "${target%/*}"
		cp "$1" "$target"
		[[ $1 == *.md ]] || return 0
		for link in $(grep -oE '\]\([A-Za-z0-9_./-]+[)#]' "$1" | tr -d ']()#'); do copy "$dir/$link"; done
	fi
}
copy "$root/README.md"

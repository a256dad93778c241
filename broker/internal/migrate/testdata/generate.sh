#!/bin/sh
# Builds the broker of a commit and writes NAME.zip, also in tenants and recovered. Do not replace the fixtures of a release.
set -eu
commit=${1:?usage: generate.sh COMMIT [NAME]}
name=${2:-$commit}
cd "$(git rev-parse --show-toplevel)"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive "$commit" | tar -x -C "$work"
go build -C "$work" -o flotilla ./cmd/flotilla
go test ./broker/internal/migrate -count=1 -run '^TestGenerate' -binary "$work/flotilla" -fixture "$name"

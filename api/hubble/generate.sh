#!/bin/sh
# Writes the Go code of all .proto files below api/.
set -eu
cd "$(dirname "$0")/.."
command -v protoc >/dev/null || { echo "protoc is missing; run: make deps" >&2; exit 1; }
plugins=$(mktemp -d)
trap 'rm -r "$plugins"' EXIT
go build -o "$plugins" google.golang.org/protobuf/cmd/protoc-gen-go connectrpc.com/connect/cmd/protoc-gen-connect-go
PATH=$plugins:$PATH protoc --go_out=paths=source_relative:. --connect-go_out=paths=source_relative,package_suffix,simple:. \
	hubble/*/*.proto flow/v1/*.proto

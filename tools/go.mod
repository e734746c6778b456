module github.com/holdfast-cluster/holdfast/tools

go 1.27.0

tool (
	github.com/evanw/esbuild/cmd/esbuild
	golang.org/x/exp/cmd/apidiff
	golang.org/x/perf/cmd/benchstat
	mvdan.cc/gofumpt
)

require (
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f
	golang.org/x/tools v0.54.0
)

require (
	github.com/aclements/go-moremath v0.0.0-20210112150236-f10218a38794 // indirect
	github.com/evanw/esbuild v0.28.2 // indirect
	golang.org/x/mod v0.44.0 // indirect
	golang.org/x/perf v0.0.0-20260929162123-406019bb8b68 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	mvdan.cc/gofumpt v0.12.0 // indirect
)

ignore ./scripts/node_modules

module github.com/holdfast-cluster/holdfast/e2e/replicas

go 1.27.0

require (
	github.com/gomodule/redigo v1.9.3
	github.com/holdfast-cluster/holdfast v0.0.0
	github.com/jackc/pgx/v5 v5.14.1
)

require (
	github.com/jackc/pgpassfile v1.0.0 // indirect
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace github.com/holdfast-cluster/holdfast => ../..

module github.com/intentlog/intentlog/examples/mysql

go 1.27.0

require (
	github.com/go-sql-driver/mysql v1.11.0
	github.com/intentlog/intentlog v0.0.0-20270110104712-6f835a14cc1d
	github.com/stretchr/testify v1.12.1
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)

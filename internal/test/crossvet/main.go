// Command crossvet is go vet for other platforms. It reads the dependencies from their sources,
// whereas go vet compiles them, which takes minutes for each platform.
//
//	go build -o crossvet ./internal/test/crossvet
//	GOOS=windows ./crossvet ./...
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }

// Package interop gets the official Java and Python clients of Fluss. Programs in this
// folder use them, so that tests can compare with clients that share no code with ours.
package interop

import (
	_ "embed"

	"github.com/intentlog/intentlog/internal/test/javatest"
)

//go:embed pom.xml
var pom []byte

// Java are the jars of the Java client. Its POM names a parent that is not published,
// but the jar holds all that the client needs.
var Java = javatest.Bundle{Name: "fluss-client", POM: pom, Standalone: []string{"org.apache.fluss:fluss-client:1.0.0"}}

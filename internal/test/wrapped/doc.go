// Package wrapped tests Worker.Wrap. Each test runs one small program twice, as it is and then
// wrapped, against the same faults, and compares what the service has done and what the program has
// seen. The package contains only tests.
package wrapped

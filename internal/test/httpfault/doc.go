// Package httpfault tests a Worker and Claim.Send on real sockets with a faulty network. Requests
// and responses are lost, delayed, truncated and corrupted. The package has only tests.
package httpfault

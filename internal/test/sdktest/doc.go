// Package sdktest runs popular Go SDKs on the client of a worker, and counts the effects of their
// requests at the service. It has only tests.
//
// The SDKs are unmodified. The services are small servers that respond as their vendors document,
// over TLS and under the vendors' host names. Stripe's contract also runs against stripe-mock.
//
// The SDKs take minutes to compile. This makes it quicker:
//
//	go test -vet=off -tags disable_grpc_modules -gcflags='all=-N -l -dwarf=false' .
package sdktest
